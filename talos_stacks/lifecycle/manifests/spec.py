"""The bootstrap manifests of a cluster, as a resource: its properties, and what a change of them means."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes
from talos_stacks.lifecycle.provider.unknown import UNKNOWN

ADDED, CHANGED, REMOVED = "added", "changed", "removed"
UNLISTED = "is in no manifest any more: it is deleted"
STAGED = "keeps other manifests for its next boot"
"""What can be on record as left to the next run, of an object and of a machine."""


@dataclass(frozen=True)
class Manifests:
    """Whose manifests they are, and how long each step may take, in seconds.

    ``names`` are those of the manifests in the configuration that may be shown.
    """

    control_planes: tuple[Machine, ...]
    names: frozenset[str]
    timeout: float

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Manifests":
        """Take checked inputs."""
        planes = (Machine(each["node"], each["address"]) for each in inputs["controlPlanes"])
        return cls(tuple(planes), frozenset(inputs["manifests"]), float(inputs["timeout"]))


_KINDS: Kinds = {
    "controlPlanes": list,
    "talos": str,
    "settings": str,
    "manifests": dict,
    "timeout": (int, float),
    "living": bool,
}

failures = partial(mistakes, kinds=_KINDS, resource="Manifests")
"""Yields what is wrong with inputs."""


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, str]:
    """Return the places that differ from what is on record or was seen by a refresh, each with how."""
    found = {name: CHANGED for name in ("talos", "settings") if inputs.get(name) not in (state.get(name), UNKNOWN)}
    before, after = state.get("manifests") or {}, inputs.get("manifests")
    if isinstance(after, dict):
        found |= {f"manifests[{json.dumps(name)}]": how for name, how in changes(before, after).items()}
    return found | ({"drift": REMOVED} if state.get("drift") else {})


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, str]:
    """Return how each manifest changes that does, by its name; of one that is not known yet nothing is said."""
    found = {}
    for name in dict.fromkeys((*before, *after)):
        if after.get(name) not in (before.get(name), UNKNOWN):
            found[name] = REMOVED if name not in after else CHANGED if name in before else ADDED
    return found
