"""The secrets of a cluster that were rotated, as a resource: every one that machines may still have."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.lifecycle.provider.unknown import UNKNOWN

AUTHORITIES = ("talos", "kubernetes")
"""The CAs that can be rotated, by their names in the stack file."""
TOKEN = "token"  # noqa: S105 - the bootstrap token's name there
KINDS = {**{name: f"{name.title()} CA" for name in AUTHORITIES}, TOKEN: "bootstrap token"}
"""All that can be rotated, as messages name it."""


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield what is wrong with inputs: property and reason."""
    for kind in KINDS:
        if not isinstance(inputs.get(kind), int) or inputs[kind] < 0:
            yield kind, "is not how often it was rotated"


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the kinds that are rotated once more."""
    return [kind for kind in KINDS if inputs[kind] != state.get(kind, 0)]


def turned_back(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the kinds that were rotated more often than is wanted now."""
    return [kind for kind in KINDS if inputs[kind] < state.get(kind, 0)]


def kept(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return what there is before anything is made: what machines have until a run rotates it.

    A client is empty where the first CA is the newest: then that of the machine secrets serves.
    """
    found: dict[str, Any] = {}
    for kind in AUTHORITIES:
        if inputs[f"{kind}First"] is UNKNOWN:  # the preview of a new cluster
            continue
        found[f"{kind}Pairs"] = state.get(f"{kind}Pairs") or [inputs[f"{kind}First"]]
        found[f"{kind}Client"] = state.get(f"{kind}Client") or {}
    if inputs["tokenFirst"] is not UNKNOWN:
        found["tokens"] = state.get("tokens") or [inputs["tokenFirst"]]
    return found
