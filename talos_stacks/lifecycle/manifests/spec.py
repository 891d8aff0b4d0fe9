"""Inputs of the resources that write manifests, and how they are compared with the state."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from talos_stacks.lifecycle.inputs import UNKNOWN, ResourceInputs, check_inputs, wire, wire_seconds
from talos_stacks.lifecycle.node.spec import CONTROL_PLANES, NodeRef
lazy from talos_stacks.clients.talos.machine_config import digest

ADDED, CHANGED, REMOVED = "added", "changed", "removed"
# Descriptions in the ``drift`` output, of an object and of a node.
UNLISTED = "is no longer in any manifest and will be deleted"
INVENTORIED = "belongs to the bootstrap only and will leave the inventory, but not the cluster"
STAGED = "has different manifests staged for its next boot"
HIDDEN = "(secret "
"""The start of the key that stands for a manifest whose name is a secret."""
HELD = "held"
"""The property with the held nodes."""
DATA_KINDS = frozenset({"PersistentVolume", "PersistentVolumeClaim", "VolumeSnapshot", "VolumeSnapshotContent"})
"""The kinds that are never pruned, because their deletion can make a storage driver delete data."""


@dataclass(frozen=True)
class Manifests(ResourceInputs):
    """The manifests to sync.

    Attributes:
        control_planes: The nodes to read the manifests from.
        texts: The text or the digest of each manifest, by a name that is safe to show in messages.
        timeout: The seconds to wait for each step.
        secrets: The ``namespace/name`` of each Secret that the ManifestSecrets resource writes. They are not pruned.
        talos: The Talos version, whose change starts a sync.
        settings: The digest of the settings that Talos builds its own manifests from.
        cluster_exists: Whether the cluster was bootstrapped before this update.
        held: The held nodes. A DaemonSet's rolling update can stop at one that is dead.
        released: The manifests that belong to the bootstrap only, each as a JSON list of its objects' identities.
    """

    control_planes: tuple[NodeRef, ...] = field(metadata=CONTROL_PLANES)
    texts: Mapping[str, str] = field(repr=False, metadata=wire("manifests", dict))
    timeout: float = field(metadata=wire_seconds("timeout"))
    secrets: Sequence[str] = field(default=(), metadata=wire("secrets", list, optional=True))
    talos: str = field(default="", metadata=wire("talos", str))
    settings: str = field(default="", repr=False, metadata=wire("settings", str))
    cluster_exists: bool = field(default=True, metadata=wire("living", bool))
    held: Sequence[str] = field(default=(), metadata=wire(HELD, list, optional=True))
    released: Mapping[str, str] | None = field(default=None, metadata=wire("released", dict, optional=True))

    @property
    def released_objects(self) -> dict[str, list[Mapping[str, Any]]]:
        """The kind and name of each object in ``released``, by manifest."""
        return {name: json.loads(text) for name, text in (self.released or {}).items()}

    @property
    def names(self) -> frozenset[str]:
        return frozenset(self.texts)


@dataclass(frozen=True)
class Secrets(ResourceInputs):
    """The Secrets to write by ``namespace/name``, and the list of their Namespaces. Both are JSON.

    ``origins`` has the manifest that a Secret was split from, if there is one.
    """

    control_planes: tuple[NodeRef, ...] = field(metadata=CONTROL_PLANES)
    texts: Mapping[str, str] = field(repr=False, metadata=wire("secrets", dict))
    namespaces_text: str = field(repr=False, metadata=wire("namespaces", str))
    timeout: float = field(metadata=wire_seconds("timeout"))
    origins: Mapping[str, str] | None = field(default=None, metadata=wire("origins", dict, optional=True))

    @property
    def objects(self) -> list[Mapping[str, Any]]:
        return [json.loads(text) for _, text in sorted(self.texts.items())]

    @property
    def namespaces(self) -> list[Mapping[str, Any]]:
        """The Namespaces as the inline manifests have them."""
        return list(json.loads(self.namespaces_text))


@dataclass(frozen=True)
class BootstrapManifests(ResourceInputs):
    """The manifests that belong to the bootstrap only.

    Attributes:
        control_planes: The node on which etcd was bootstrapped.
        names: The charts and folders.
        texts: The JSON list of each manifest's objects.
        is_new: Whether the cluster started with an empty etcd, and its first update has not finished.
        timeout: The seconds to wait for the objects.
    """

    control_planes: tuple[NodeRef, ...] = field(metadata=CONTROL_PLANES)
    names: Sequence[str] = field(metadata=wire("names", list))
    texts: Mapping[str, str] = field(repr=False, metadata=wire("manifests", dict))
    is_new: bool = field(metadata=wire("isNew", bool))
    timeout: float = field(metadata=wire_seconds("timeout"))

    @property
    def objects(self) -> dict[str, list[Mapping[str, Any]]]:
        """The objects by manifest."""
        return {name: json.loads(text) for name, text in sorted(self.texts.items())}


_COMPARED = ("talos", "settings", "secrets")

failures = partial(check_inputs, kinds=Manifests.property_types(), resource="Manifests")
secrets_failures = partial(check_inputs, kinds=Secrets.property_types(), resource="ManifestSecrets")
bootstrap_failures = partial(check_inputs, kinds=BootstrapManifests.property_types(), resource="BootstrapManifests")


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, str]:
    """Return the property paths that differ from the state, each with its kind of change."""
    before, after = ({key: side[key] for key in _COMPARED if key in side} for side in (state, inputs))
    diffs = changes(before, after) | changed_entries(_comparable(state, inputs), inputs, "manifests")
    if released_control_planes(state, inputs):
        diffs[HELD] = CHANGED if inputs.get(HELD) else REMOVED
    return diffs


def _comparable(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the state with each unchanged manifest in the form that the inputs have, as its text or as its digest."""
    before, after = state.get("manifests") or {}, inputs.get("manifests")
    entries = after.items() if isinstance(after, dict) else ()
    same = {name: text for name, text in entries if name in before and _is_same(name, before[name], text)}
    return {**state, "manifests": {**before, **same}}


def _is_same(name: str, old: str, new: str) -> bool:
    """One release can hide a text that another one has stored."""
    if old == new:
        return True
    return digest((name, str(old))) == new or digest((name, str(new))) == old


def is_synced(name: str, manifests: Manifests, state: Mapping[str, Any]) -> bool:
    """Return whether the last sync that finished had a manifest as it is now."""
    before = state.get("manifests") or {}
    if name in manifests.texts:
        return name in before and _is_same(name, before[name], manifests.texts[name])
    # It is one of Talos's own, or one whose name is a secret.
    hidden = {key: text for key, text in manifests.texts.items() if key.startswith(HIDDEN)}
    is_same_talos = (state.get("talos"), state.get("settings")) == (manifests.talos, manifests.settings)
    return is_same_talos and hidden.items() <= before.items()


def released_control_planes(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the control planes whose hold ends, and has kept them out of the last sync.

    With its old config, such a node recreates the objects that the sync has deleted, and puts them back into the
    inventory (ManifestApplyController in Talos v1.13.9).
    """
    joining = _control_plane_names(inputs) - _control_plane_names(state)
    return [name for name in state.get(HELD) or () if name in joining]


def _control_plane_names(values: Mapping[str, Any]) -> set[str]:
    entries = values.get("controlPlanes")
    if not isinstance(entries, list):
        return set()
    return {entry["node"] for entry in entries if isinstance(entry, dict)}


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
