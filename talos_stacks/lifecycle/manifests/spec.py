"""Inputs of the Manifests resource, and how they are compared with the state."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider.inputs import PropertyTypes, check_inputs
from talos_stacks.lifecycle.provider.unknown import UNKNOWN

ADDED, CHANGED, REMOVED = "added", "changed", "removed"
# Descriptions in the ``drift`` output, of an object and of a node.
UNLISTED = "is no longer in any manifest and will be deleted"
STAGED = "has different manifests staged for its next boot"


@dataclass(frozen=True)
class Manifests:
    """The control planes to read manifests from. ``timeout`` is in seconds, for each step.

    ``names`` are the manifest names that are safe to show in messages.
    """

    control_planes: tuple[Machine, ...]
    names: frozenset[str]
    timeout: float

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Manifests":
        """Build it from validated inputs."""
        control_planes = (Machine(node["node"], node["address"]) for node in inputs["controlPlanes"])
        return cls(tuple(control_planes), frozenset(inputs["manifests"]), float(inputs["timeout"]))


_TYPES: PropertyTypes = {
    "controlPlanes": list,
    "talos": str,
    "settings": str,
    "manifests": dict,
    "timeout": (int, float),
    "living": bool,
}

failures = partial(check_inputs, kinds=_TYPES, resource="Manifests")
"""Yields the property and the reason for each invalid input."""


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, str]:
    """Return the property paths that differ from the state, each with its kind of change."""
    diffs = {name: CHANGED for name in ("talos", "settings") if inputs.get(name) not in (state.get(name), UNKNOWN)}
    before, after = state.get("manifests") or {}, inputs.get("manifests")
    if isinstance(after, dict):
        diffs |= {f"manifests[{json.dumps(name)}]": kind for name, kind in changes(before, after).items()}
    return diffs | ({"drift": REMOVED} if state.get("drift") else {})


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, str]:
    """Return the kind of change for each changed manifest, by name. Unknown values are no change."""
    diffs = {}
    for name in dict.fromkeys((*before, *after)):
        if after.get(name) not in (before.get(name), UNKNOWN):
            diffs[name] = REMOVED if name not in after else CHANGED if name in before else ADDED
    return diffs
