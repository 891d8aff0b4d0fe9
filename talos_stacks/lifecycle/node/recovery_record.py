"""The annotation that lists the workloads that have to come back after a node's change."""

import hashlib
import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import astuple, dataclass, replace
from typing import NamedTuple

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.health.workload.baseline import Baseline
from talos_stacks.lifecycle.node.annotations import WORKLOADS
from talos_stacks.lifecycle.node.spec import NodeRef

_MAX_BYTES = 24_000
"""All annotations of a Node may have 256 KiB, and one Node can hold the records of several removed ones."""
UNPLANNED = "other"
"""The kind of a step that nothing reverts, such as a plain reboot."""
EARLIER = "earlier"
"""The kind of a step that shows only that a node may have changed. No later step counts as its revert."""


class TakenStep(NamedTuple):
    """A step of a rollout on one node. ``name`` is the name in the stack file, and ``node_name`` that of its Node."""

    name: str
    node_name: str
    kind: str


@dataclass(frozen=True)
class RecoveryRecord:
    """What has to come back after the change of one node.

    Attributes:
        name: The name of the changed node in the stack file.
        node_name: The name of its Node before the change.
        holder: The Node with the annotation. That is another one if the change deletes the Node.
        machine: The node or its successor. None if it leaves without one.
        settings: The settings that the change has touched in the machine config.
        steps: The steps that the rollout has taken so far, on this node and on all others.
        has_history: False if the record goes back to release 0.10, which stored no steps.
    """

    name: str
    node_name: str
    holder: str
    machine: NodeRef | None
    is_control_plane: bool
    settings: frozenset[str]
    baselines: tuple[Baseline, ...]
    steps: frozenset[TakenStep] = frozenset()
    has_history: bool = True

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
    def damaged_nodes(self) -> frozenset[str]:
        """The `names`, unless the node's change has stopped because of another node."""
        has_changed = any(step.name == self.name and step.kind != EARLIER for step in self.steps)
        return self.names if has_changed else frozenset()

    @property
    def nodes_changed_before(self) -> frozenset[str]:
        """The other Nodes that the same run has changed, if that run is changing this node now."""
        return frozenset(step.node_name for step in self.steps if step.name != self.name and step.kind != EARLIER)

    @property
    def text(self) -> str:
        """The annotation's value. If the workloads do not fit, the last ones are left out."""
        workloads, size = [], 0
        for baseline in self.baselines:
            entry = [*astuple(baseline.controller), baseline.ready, baseline.has_count, baseline.selector]
            size += len(json.dumps(entry))
            if size <= _MAX_BYTES:
                workloads.append(entry)
        steps: dict[str, dict[str, str]] = defaultdict(dict)
        for step in sorted(self.steps):
            steps[step.kind][step.name] = "" if step.node_name == step.name else step.node_name
        fields = {
            "name": self.name,
            "node": self.node_name,
            "machine": self.machine and [self.machine.name, self.machine.address],
            "controlPlane": self.is_control_plane,
            "settings": sorted(self.settings),
            "workloads": workloads,
            "steps": steps,
            "hasHistory": self.has_history,
        }
        return json.dumps(fields, separators=(",", ":"))

    def has(self, controller: Reference) -> bool:
        """Return whether the record lists a workload."""
        return any(baseline.controller == controller for baseline in self.baselines)

    def has_taken(self, name: str, kind: str) -> bool:
        """Return whether the rollout has taken a step of this kind on a node."""
        return any(step.name == name and step.kind == kind for step in self.steps)

    def changed_among(self, node_names: Collection[str]) -> frozenset[str]:
        """Return the nodes that the rollout has changed, and that have one of these Nodes."""
        return frozenset(step.name for step in self.steps if step.node_name in node_names)

    def without(self, failed: Collection[TakenStep]) -> "RecoveryRecord":
        """Return this record, in which some steps no longer count as taken."""
        steps = (step._replace(kind=EARLIER) if step in failed else step for step in self.steps)
        return replace(self, steps=frozenset(steps))

    def including(self, earlier: "RecoveryRecord") -> "RecoveryRecord":
        """Return this record with what an earlier change of the node still lacks."""
        ascending = sorted((*self.baselines, *earlier.baselines), key=lambda baseline: baseline.ready)
        highest = {baseline.controller: baseline for baseline in ascending}
        return replace(
            self,
            settings=self.settings | earlier.settings,
            baselines=tuple(highest.values()),
            steps=self.steps | earlier.steps,
            has_history=self.has_history and earlier.has_history,
        )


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
        steps = fields.get("steps") or {UNPLANNED: {fields["name"]: fields["node"]}}
        return RecoveryRecord(
            name=str(fields["name"]),
            node_name=str(fields["node"]),
            holder=holder,
            machine=NodeRef(str(machine[0]), str(machine[1])) if machine else None,
            is_control_plane=bool(fields["controlPlane"]),
            settings=frozenset(map(str, fields["settings"])),
            baselines=baselines,
            steps=frozenset(_parse_steps(steps)),
            has_history=bool(fields.get("hasHistory")),
        )
    except (LookupError, ValueError, TypeError, AttributeError):
        return None


def _parse_steps(steps: Mapping[str, Mapping[str, str]]) -> Iterator[TakenStep]:
    for kind, names in steps.items():
        for name, node_name in names.items():
            yield TakenStep(str(name), str(node_name or name), kind)
