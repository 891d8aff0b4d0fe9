"""The record of the workloads that have to come back after a node's change."""

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import astuple, dataclass, replace
from functools import cached_property
from typing import NamedTuple

from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.baseline import Baseline

_MAX_BYTES = 24_000
"""The records of all nodes share one ConfigMap."""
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
        machine: The node or its successor. None if it leaves without one.
        settings: The settings that the change has touched in the machine config.
        steps: The steps that the rollout has taken so far, on this node and on all others.
        has_failed: The workloads were seen to fail, and are not only listed for a change that has begun.
        deletes_node: The change deletes the Node.
    """

    name: str
    node_name: str
    machine: NodeRef | None
    settings: frozenset[str]
    baselines: tuple[Baseline, ...]
    steps: frozenset[TakenStep] = frozenset()
    has_failed: bool = False
    deletes_node: bool = False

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

    @cached_property
    def text(self) -> str:
        """The stored form. If the workloads do not fit, the last ones are left out."""
        workloads, size = [], 0
        for baseline in self.baselines:
            entry = [*astuple(baseline.controller), baseline.ready, baseline.has_count, baseline.selector]
            size += len(json.dumps([*entry, baseline.on_node]))
            if size <= _MAX_BYTES:
                workloads.append(entry)
        steps: dict[str, dict[str, str]] = defaultdict(dict)
        for step in sorted(self.steps):
            steps[step.kind][step.name] = "" if step.node_name == step.name else step.node_name
        fields = {
            "name": self.name,
            "node": self.node_name,
            "machine": self.machine and [self.machine.name, self.machine.address],
            "settings": sorted(self.settings),
            "workloads": workloads,
            "steps": steps,
            "hasFailed": self.has_failed,
            "deletesNode": self.deletes_node,
            "onNode": [baseline.on_node for baseline in self.baselines[: len(workloads)]],
        }
        return json.dumps(fields, separators=(",", ":"))

    def requires(self, controller: Reference) -> int:
        """Return how many ready pods a workload has to have, or 0 if the record does not list it."""
        return next((baseline.ready for baseline in self.baselines if baseline.controller == controller), 0)

    def changed_keys(self, setting: str) -> set[str]:
        """Return the keys that the change has touched in `LABELS` or `TAINTS`."""
        return {name.removeprefix(f"{setting}.") for name in self.settings if name.startswith(f"{setting}.")}

    def has_taken(self, name: str, kind: str) -> bool:
        return any(step.name == name and step.kind == kind for step in self.steps)

    def changed_among(self, node_names: Collection[str]) -> frozenset[str]:
        """Return the nodes that the rollout has changed, and that have one of these Nodes."""
        return frozenset(step.name for step in self.steps if step.node_name in node_names)

    def including(self, earlier: RecoveryRecord | None) -> RecoveryRecord:
        """Return this record with what an earlier change of the node still lacks."""
        if earlier is None:
            return self
        ascending = sorted((*self.baselines, *earlier.baselines), key=lambda item: (item.ready, item.on_node))
        highest = tuple({baseline.controller: baseline for baseline in ascending}.values())
        settings, steps = self.settings | earlier.settings, self.steps | earlier.steps
        has_failed = self.has_failed or earlier.has_failed
        return replace(self, settings=settings, baselines=highest, steps=steps, has_failed=has_failed)


def parse_record(text: str) -> RecoveryRecord | None:
    """Return the record with this stored form, or None if it is invalid."""
    try:
        fields = json.loads(text)
        workloads = fields["workloads"]
        on_node = fields.get("onNode") or [entry[-3] for entry in workloads]  # Without it, any pod may have been there.
        baselines = tuple(
            Baseline(Reference(*map(str, reference)), int(ready), bool(has_count), str(selector), on_node=int(own))
            for (*reference, ready, has_count, selector), own in zip(workloads, on_node, strict=True)
        )
        machine = fields["machine"]
        steps = fields.get("steps", {UNPLANNED: {fields["name"]: fields["node"]}})
        return RecoveryRecord(
            name=str(fields["name"]),
            node_name=str(fields["node"]),
            machine=NodeRef(str(machine[0]), str(machine[1])) if machine else None,
            settings=frozenset(map(str, fields["settings"])),
            baselines=baselines,
            steps=frozenset(_parse_steps(steps)),
            has_failed=bool(fields.get("hasFailed")),
            deletes_node=bool(fields.get("deletesNode")),
        )
    except LookupError, ValueError, TypeError, AttributeError:
        return None


def _parse_steps(steps: Mapping[str, Mapping[str, str]]) -> Iterator[TakenStep]:
    for kind, names in steps.items():
        for name, node_name in names.items():
            yield TakenStep(str(name), str(node_name or name), kind)
