"""Convert the API server's OIDC flags to Kubernetes's structured authentication configuration."""

from collections.abc import Mapping
from typing import Any

_FLAGS = ("issuer-url", "client-id", "username-claim", "username-prefix", "groups-claim", "groups-prefix")


def jwt_authenticators(arguments: Mapping[str, Any]) -> tuple[list[dict[str, Any]], list[str]]:
    """Return the ``jwt`` list with the same effect and defaults as the flags, and the flags that it replaces."""
    issuer, client, claim, prefix, groups, groups_prefix = (arguments.get(f"oidc-{flag}") for flag in _FLAGS)
    if not issuer:
        return [], []
    claim = claim or "sub"
    prefix = prefix or ("-" if claim == "email" else f"{issuer}#")
    mappings = {"username": {"claim": claim, "prefix": "" if prefix == "-" else prefix}}
    if groups:
        mappings["groups"] = {"claim": groups, "prefix": groups_prefix or ""}
    used = [f"oidc-{flag}" for flag in _FLAGS if f"oidc-{flag}" in arguments]
    return [{"issuer": {"url": issuer, "audiences": [client]}, "claimMappings": mappings}], used
