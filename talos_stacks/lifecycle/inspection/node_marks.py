"""Compare the labels and taints of a Node with those of its machine config. Makes no calls.

Talos updates a worker's Node with the kubelet's credentials, and NodeRestriction rejects that whole request if it
changes a taint or a role label. The kubelet reads its own taints only when it registers. So an update sets them itself.
Sources: controllers/k8s/node_apply.go in Talos v1.10 to v1.14, and admitNode in Kubernetes's noderestriction plugin.
"""

import json
from collections.abc import Iterable, Iterator, Set
from dataclasses import dataclass
from typing import Any, NamedTuple, override

from talos_stacks.clients.kubernetes import Node as KubernetesNode
from talos_stacks.lifecycle.inspection.fault import Fault, without_waived
from talos_stacks.machineconfig.pod_impact import as_list
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.machinery.values import get
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.role import CONTROL_PLANE_LABELS, ROLE_LABEL, role_labels_in

CHANGING = "talos-stacks.dev/changing-marks"
"""The annotation with the marks that a config adds or drops. It precedes that config, which then no longer says so."""
COPIED = "talos-stacks.dev/labels-copied"
"""Marks a Node that has inherited the labels of a kubeadm Node, so that one which the user removes stays removed."""
_OWNED_TAINTS = "talos.dev/owned-taints"
_ROLE = "node-role.kubernetes.io/control-plane"
"""Only some contracts spell out this label and this taint, so a config without them does not drop them."""
_STARTUP_TAINTS = ("not-ready", "uninitialized")
"""How the keys of taints end that a CNI or a cloud controller removes once it runs."""


class Mark(NamedTuple):
    """A label, or a taint if it has an effect."""

    key: str
    value: str
    effect: str = ""

    @override
    def __str__(self) -> str:
        """Name it without its value, which may be a secret."""
        return f"{'taint' if self.effect else 'label'} {self.key}"


def marks_in(config: str) -> set[Mark]:
    registered = as_list(_find(config, "kubelet", "extraConfig", "registerWithTaints"))
    marks = {Mark(*(str(get(item, name) or "") for name in Mark._fields)) for item in registered}
    return {mark for mark in marks if mark.effect} | _managed_marks(config)


def record_of(marks: Iterable[Mark], found: KubernetesNode) -> dict[str, str | None]:
    """Return the annotation that adds these marks to those that are changing."""
    return {CHANGING: json.dumps(sorted({*marks, *_changing_marks(found)}))}


@dataclass(frozen=True)
class MarkChanges:
    """What a Node lacks, and what it has left over from an earlier config. Other people's marks are in neither."""

    missing: Set[Mark]
    leftover: Set[Mark]
    released: Set[str]
    """The keys of the taints that Talos still owns, although it no longer manages them."""

    @classmethod
    def of(
        cls, topology: Topology, node: Node, config: str, found: KubernetesNode, changing: Iterable[Mark] = ()
    ) -> MarkChanges:
        """Compare a Node with a config. ``changing`` adds to the marks in the Node's annotation."""
        if not _find(config, "type"):  # An unreadable config would make every mark a leftover.
            return cls(set(), set(), set())
        wanted, managed = marks_in(config), _managed_marks(config)
        changing = {*changing, *_changing_marks(found)}
        actual = {*(Mark(*item) for item in found.labels.items()), *(Mark(*taint) for taint in found.taints)}
        owned = set(map(str, _list_in(found, _OWNED_TAINTS))) - {_ROLE}

        def is_due(mark: Mark) -> bool:
            """A taint that only a patch registers the Node with may be meant to go once the node works."""
            if mark.effect and mark.key.endswith(_STARTUP_TAINTS):
                return False
            if not mark.effect and mark.key in CONTROL_PLANE_LABELS and not node.is_controlplane:
                return False  # A patch or a manual edit can ask for what the stack file may not.
            return mark in managed or mark in changing or mark.key in node.known_role.taints

        def is_ours(mark: Mark) -> bool:
            keys = owned if mark.effect else _own_role_labels(found)
            return mark.key != _ROLE and (mark in changing or mark.key in keys)

        def unwaived(marks: Iterable[Mark]) -> set[Mark]:
            return {mark for mark in marks if without_waived(topology, node, [Fault(str(mark), "", "")])}

        return cls(
            missing=unwaived(filter(is_due, wanted - actual)),
            leftover=unwaived(filter(is_ours, actual - wanted)),
            released=owned - {mark.key for mark in managed if mark.effect},
        )

    @property
    def actions(self) -> list[str]:
        """What an update does about them, such as "remove the taint gpu"."""
        added = set(map(str, self.missing))
        removed = set(map(str, self.leftover)) - added
        return [*(f"set the {name}" for name in sorted(added)), *(f"remove the {name}" for name in sorted(removed))]

    def patch(self, found: KubernetesNode) -> dict[str, Any]:
        """Return a merge patch. It replaces the list of taints, so it must fail if the Node has changed since."""
        labels: dict[str, str | None] = {mark.key: None for mark in self.leftover if not mark.effect}
        labels |= {mark.key: mark.value for mark in self.missing if not mark.effect}
        metadata: dict[str, Any] = {"resourceVersion": found.resource_version, "labels": labels}
        if self.released:  # Talos would go on trying to remove any taint with such a key.
            owned = [key for key in _list_in(found, _OWNED_TAINTS) if key not in self.released]
            metadata["annotations"] = {_OWNED_TAINTS: json.dumps(owned, separators=(",", ":")) if owned else None}
        return {"metadata": metadata, "spec": {"taints": list(self._taints(found))}}

    def _taints(self, found: KubernetesNode) -> Iterator[Any]:
        """A Node has one taint for each key and effect. The others keep their ``timeAdded``."""
        added = sorted(mark for mark in self.missing if mark.effect)
        replaced = {(mark.key, mark.effect) for mark in (*added, *self.leftover)}
        yield from (taint for taint in found.taint_objects if (taint["key"], taint["effect"]) not in replaced)
        for mark in added:
            yield {field: value for field, value in mark._asdict().items() if value}


def _find(config: str, *keys: str) -> Any:
    try:
        return parse_shared(config, lenient=True).find("machine", *keys)
    except ConfigError:  # The inspection of the node reports it.
        return None


def _managed_marks(config: str) -> set[Mark]:
    """Return the marks that Talos tries to keep on the Node, and the role labels."""
    labels = {**(_find(config, "nodeLabels") or {}), **role_labels_in(_find(config, "nodeAnnotations") or {})}
    marks = {Mark(key, str(value)) for key, value in labels.items()}
    for key, text in (_find(config, "nodeTaints") or {}).items():
        value, _, effect = str(text).rpartition(":")
        if effect:
            marks.add(Mark(key, value, effect))
    return marks


def _own_role_labels(found: KubernetesNode) -> set[str]:
    """Return the role labels that an update has set for a config. A restore of etcd brings back removed ones.

    Inherited labels have the same field manager, although no config has them.
    """
    return set() if COPIED in found.annotations else {key for key in found.own_labels if key.startswith(ROLE_LABEL)}


def _changing_marks(found: KubernetesNode) -> set[Mark]:
    entries = _list_in(found, CHANGING)
    return {Mark(*map(str, entry)) for entry in entries if isinstance(entry, list) and len(entry) == len(Mark._fields)}


def _list_in(found: KubernetesNode, annotation: str) -> list[Any]:
    try:
        value = json.loads(found.annotations.get(annotation, "[]"))
    except ValueError:
        return []
    return value if isinstance(value, list) else []
