"""Inputs of the Manifests and ManifestSecrets resources, and how they are compared with the state."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from talos_stacks.lifecycle.node.spec import Machine, control_planes
from talos_stacks.lifecycle.provider.inputs import PropertyTypes, check_inputs
from talos_stacks.lifecycle.provider.unknown import UNKNOWN

ADDED, CHANGED, REMOVED = "added", "changed", "removed"
# Descriptions in the ``drift`` output, of an object and of a node.
UNLISTED = "is no longer in any manifest and will be deleted"
STAGED = "has different manifests staged for its next boot"


@dataclass(frozen=True)
class Manifests:
    """The control planes to read manifests from. ``timeout`` is in seconds, for each step.

    ``names`` are the manifest names that are safe to show in messages. ``secrets`` has the ``namespace/name`` of
    each Secret that the ManifestSecrets resource writes.
    """

    control_planes: tuple[Machine, ...]
    names: frozenset[str]
    timeout: float
    secrets: Sequence[str] = ()

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Manifests":
        """Build it from validated inputs."""
        machines, names = control_planes(inputs["controlPlanes"]), frozenset(inputs["manifests"])
        return cls(machines, names, float(inputs["timeout"]), inputs.get("secrets", ()))


@dataclass(frozen=True)
class Secrets:
    """The Secrets to write, in the order of their names, and their Namespaces as the inline manifests have them."""

    control_planes: tuple[Machine, ...]
    objects: Sequence[Mapping[str, Any]] = field(repr=False)
    namespaces: Sequence[Mapping[str, Any]] = field(repr=False)
    timeout: float

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Secrets":
        """Build it from validated inputs."""
        objects = [json.loads(text) for _, text in sorted(inputs["secrets"].items())]
        machines = control_planes(inputs["controlPlanes"])
        return cls(machines, objects, json.loads(inputs["namespaces"]), float(inputs["timeout"]))


_TYPES: PropertyTypes = {
    "controlPlanes": list,
    "talos": str,
    "settings": str,
    "manifests": dict,
    "timeout": (int, float),
    "living": bool,
    "secrets": (list, type(None)),
}
_COMPARED = ("talos", "settings", "secrets")
_SECRETS_TYPES: PropertyTypes = {"controlPlanes": list, "secrets": dict, "namespaces": str, "timeout": (int, float)}

failures = partial(check_inputs, kinds=_TYPES, resource="Manifests")
"""Yields the property and the reason for each invalid input."""
secrets_failures = partial(check_inputs, kinds=_SECRETS_TYPES, resource="ManifestSecrets")


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, str]:
    """Return the property paths that differ from the state, each with its kind of change."""
    before, after = ({key: side[key] for key in _COMPARED if key in side} for side in (state, inputs))
    return changes(before, after) | changed_entries(state, inputs, "manifests")


def changed_entries(state: Mapping[str, Any], inputs: Mapping[str, Any], key: str) -> dict[str, str]:
    """Return the paths of the changed entries in the map ``key``, and of any drift, each with its kind of change."""
    before, after = state.get(key) or {}, inputs.get(key)
    entries = changes(before, after) if isinstance(after, dict) else {}
    diffs = {f"{key}[{json.dumps(name)}]": kind for name, kind in entries.items()}
    return diffs | ({"drift": REMOVED} if state.get("drift") else {})


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, str]:
    """Return the kind of change for each changed entry, by name. Unknown values are no change."""
    diffs = {}
    for name in dict.fromkeys((*before, *after)):
        if after.get(name) not in (before.get(name), UNKNOWN):
            diffs[name] = REMOVED if name not in after else CHANGED if name in before else ADDED
    return diffs
