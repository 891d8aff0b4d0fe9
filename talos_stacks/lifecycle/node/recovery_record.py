"""The annotation that lists the workloads that have to come back after a node's change."""

import hashlib
import json
from collections.abc import Iterator
from dataclasses import astuple, dataclass, replace

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.health.workload.baseline import Baseline
from talos_stacks.lifecycle.node.annotations import WORKLOADS
from talos_stacks.lifecycle.node.spec import NodeRef

_MAX_BYTES = 24_000
"""All annotations of a Node may have 256 KiB, and one Node can hold the records of several removed ones."""


@dataclass(frozen=True)
class RecoveryRecord:
    """What has to come back after the change of one node.

    Attributes:
        name: The name of the changed node in the stack file.
        node_name: The name of its Node before the change.
        holder: The Node with the annotation. That is another one if the change deletes the Node.
        machine: The node or its successor. None if it leaves without one.
        settings: The settings that the change has touched in the machine config.
    """

    name: str
    node_name: str
    holder: str
    machine: NodeRef | None
    is_control_plane: bool
    settings: frozenset[str]
    baselines: tuple[Baseline, ...]

    @property
    def key(self) -> str:
        """The name of the annotation. A node's name can be too long for one."""
        if self.holder == self.node_name:
            return WORKLOADS
        return f"{WORKLOADS}-{hashlib.sha256(self.name.encode()).hexdigest()[:8]}"

    @property
    def names(self) -> frozenset[str]:
        """The changed node and its successor."""
        return frozenset((self.name, self.machine.name if self.machine else self.name))

    @property
    def text(self) -> str:
        """The annotation's value. If the workloads do not fit, the last ones are left out."""
        workloads, size = [], 0
        for baseline in self.baselines:
            entry = [*astuple(baseline.controller), baseline.ready, baseline.has_count, baseline.selector]
            size += len(json.dumps(entry))
            if size <= _MAX_BYTES:
                workloads.append(entry)
        fields = {
            "name": self.name,
            "node": self.node_name,
            "machine": self.machine and [self.machine.name, self.machine.address],
            "controlPlane": self.is_control_plane,
            "settings": sorted(self.settings),
            "workloads": workloads,
        }
        return json.dumps(fields, separators=(",", ":"))

    def including(self, earlier: "RecoveryRecord") -> "RecoveryRecord":
        """Return this record with what an earlier change of the node still lacks."""
        ascending = sorted((*self.baselines, *earlier.baselines), key=lambda baseline: baseline.ready)
        highest = {baseline.controller: baseline for baseline in ascending}
        return replace(self, settings=self.settings | earlier.settings, baselines=tuple(highest.values()))


def records_on(node: Node) -> Iterator[RecoveryRecord]:
    """Yield the valid records in a Node's annotations."""
    for key, text in node.annotations.items():
        if key.startswith(WORKLOADS) and (record := _parse(node.name, text)) and record.key == key:
            yield record


def _parse(holder: str, text: str) -> RecoveryRecord | None:
    try:
        fields = json.loads(text)
        baselines = tuple(
            Baseline(Reference(*map(str, reference)), int(ready), bool(has_count), str(selector))
            for *reference, ready, has_count, selector in fields["workloads"]
        )
        machine = fields["machine"]
        return RecoveryRecord(
            name=str(fields["name"]),
            node_name=str(fields["node"]),
            holder=holder,
            machine=NodeRef(str(machine[0]), str(machine[1])) if machine else None,
            is_control_plane=bool(fields["controlPlane"]),
            settings=frozenset(map(str, fields["settings"])),
            baselines=baselines,
        )
    except (LookupError, ValueError, TypeError):
        return None
