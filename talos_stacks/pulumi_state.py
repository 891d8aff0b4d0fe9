"""Decode Pulumi state: URNs, type tokens and secret envelopes.

The same format appears in ``pulumi stack export`` and in the state that Pulumi passes to a state migration.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

SIGNATURE_KEY = "4dabf18193072939515e22adb298388d"
"""The key that marks a special value. In this project's state, that is always a secret."""

Resource = Mapping[str, Any]
"""One entry of the state's ``resources`` list."""


def urn_name(urn: str) -> str:
    """Return the logical name in a URN."""
    return urn.rpartition("::")[2]


def urn_type(urn: str) -> str:
    """Return the type token in a URN, without the types of the resource's parents."""
    return urn.split("::")[-2].rpartition("$")[2]


def resource_name(resource: Resource) -> str:
    """Return a resource's logical name."""
    return urn_name(resource["urn"])


def resource_kind(resource: Resource) -> str:
    """Return the last part of a resource's type token, such as ``ConfigurationApply``."""
    return str(resource["type"]).rpartition(":")[2]


def of_type(resources: Iterable[Resource], type_token: str) -> Iterator[Resource]:
    """Yield the resources of one type, including replaced ones that are pending deletion."""
    return (resource for resource in resources if resource.get("type") == type_token)


def is_secret(value: Any) -> bool:
    """Return whether a value is a secret envelope."""
    return isinstance(value, dict) and SIGNATURE_KEY in value


def reveal(value: Any) -> Any:
    """Return a value with its secret envelopes unwrapped at every depth. A secret that is encrypted becomes None."""
    if is_secret(value):
        return reveal(json.loads(value["plaintext"])) if "plaintext" in value else None
    if isinstance(value, dict):
        return {key: reveal(item) for key, item in value.items()}
    return [reveal(item) for item in value] if isinstance(value, list) else value
