"""Inputs of the RotatedSecrets resource: the rotation counters, and every secret that a node may still have."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.state.resource import CA_KINDS, CLIENT_CA_KINDS, KINDS, TOKEN

ALREADY_ROTATED = "alreadyRotated"
"""The input that is true if the first secrets already result from the counted rotations."""
ETCD_DOCUMENT = "EtcdCAConfig"
"""The only form of the etcd CA in a machine config that can list further CAs."""


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for kind in KINDS:
        if not isinstance(inputs.get(kind), int) or inputs[kind] < 0:
            yield kind, "must be a rotation count of 0 or more"


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    return [kind for kind in KINDS if inputs[kind] != state.get(kind, 0)]


def lowered_counters(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    return [kind for kind in KINDS if inputs[kind] < state.get(kind, 0)]


def existing_secrets(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the secrets that exist before this update generates any, which are those that the nodes have.

    A client is empty while its CA was never rotated. The one from the machine secrets is used then.
    """
    outputs: dict[str, Any] = {}
    for kind in CA_KINDS:
        if inputs[f"{kind}First"] is UNKNOWN:  # the preview of a new cluster
            continue
        outputs[f"{kind}Pairs"] = state.get(f"{kind}Pairs") or _first_history(inputs, kind)
        if kind in CLIENT_CA_KINDS:
            outputs[f"{kind}Client"] = state.get(f"{kind}Client") or {}
    if inputs["tokenFirst"] is not UNKNOWN:
        outputs["tokens"] = state.get("tokens") or _first_history(inputs, TOKEN)
    return outputs


def _first_history(inputs: Mapping[str, Any], kind: str) -> list[Any]:
    """A secret that was read from a running cluster is the newest one. It also stands for those that are lost."""
    length: int = inputs[kind] + 1 if inputs.get(ALREADY_ROTATED) else 1
    return [inputs[f"{kind}First"]] * length
