"""Follow each node through the rollout plan, with Pulumi's steps and the progress events of the operations.

The events are those of ``pulumi up --event-log``. Source: Pulumi v3.274.1, sdk/go/common/apitype/events.go.
"""

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from talos_stacks.cli.output.progress.engine_output import (
    Event,
    is_consequence,
    is_from_gate,
    is_time_limit,
    message_of,
)
from talos_stacks.cli.output.reports import describe_kind
from talos_stacks.clients.talos.machine_config import COMPONENTS, KUBELET
from talos_stacks.core import tokens
from talos_stacks.core.progress import EventKind, ProgressEvent
from talos_stacks.lifecycle.health.polling import HEARTBEAT_INTERVAL
from talos_stacks.lifecycle.rollout.plan import RolloutPlan, StepKind
from talos_stacks.state import urn_name, urn_type

CLUSTER = "cluster"
"""The row for steps that belong to no single node."""


class StepLabel(NamedTuple):
    """The description of a step while it runs and after it. A gated step first waits for its rollout slot."""

    running: str
    done: str
    is_gated: bool = False


_PLANNED_STEPS = {
    StepKind.REMOVAL: StepLabel("leaving the cluster", "left the cluster"),
    StepKind.KUBEADM_REMOVAL: StepLabel("leaving the kubeadm cluster", "left the kubeadm cluster"),
    StepKind.JOIN: StepLabel("configuring", "configured"),
    StepKind.MOVE: StepLabel("moving", "moved"),
    StepKind.MACHINE: StepLabel("changing the machine", "machine changed", True),
    StepKind.UPGRADE: StepLabel("upgrading", "runs Talos {version}", True),
    StepKind.KUBERNETES: StepLabel("upgrading Kubernetes", "runs Kubernetes {version}"),
    StepKind.CONFIG: StepLabel("reconfiguring", "reconfigured", True),
}
_OPERATIONS = {"create-replacement": "create", "delete-replaced": "delete"}
_NODE_STEPS = {
    **{(machine, "create"): StepLabel("creating the machine", "machine created") for machine in tokens.MACHINES},
    **{(machine, "update"): _PLANNED_STEPS[StepKind.MACHINE] for machine in tokens.MACHINES},
    **{(machine, "delete"): StepLabel("deleting the machine", "machine deleted") for machine in tokens.MACHINES},
    (tokens.RELEASE, "update"): _PLANNED_STEPS[StepKind.UPGRADE],
    (tokens.CONFIGURATION_APPLY, "create"): _PLANNED_STEPS[StepKind.JOIN],
    (tokens.CONFIGURATION_APPLY, "update"): _PLANNED_STEPS[StepKind.CONFIG],
    (tokens.MEMBERSHIP, "update"): _PLANNED_STEPS[StepKind.MOVE],
    (tokens.MEMBERSHIP, "delete"): _PLANNED_STEPS[StepKind.REMOVAL],
    (tokens.DEPARTURE, "create"): _PLANNED_STEPS[StepKind.KUBEADM_REMOVAL],
}
_CLUSTER_STEPS = {
    (tokens.BOOTSTRAP, "create"): StepLabel("bootstrapping etcd", "etcd bootstrapped"),
    (tokens.KUBECONFIG, "create"): StepLabel("waiting until all nodes are healthy", "healthy"),
    (tokens.KUBERNETES, "update"): _PLANNED_STEPS[StepKind.KUBERNETES],
    (tokens.MANIFESTS, "update"): StepLabel("applying the manifests", "manifests applied"),
    **{
        (tokens.ROTATION, operation): StepLabel("rotating secrets", "secrets rotated")
        for operation in ("create", "update")
    },
}
_IMPORTS = {
    _PLANNED_STEPS[StepKind.JOIN].running: "imported",
    _CLUSTER_STEPS[tokens.BOOTSTRAP, "create"].running: "etcd imported",
}
"""The result of a step that has found its work done already."""
_VERBS = {
    "create": ("creating", "created"),
    "update": ("updating", "updated"),
    "delete": ("deleting", "deleted"),
    "import": ("importing", "imported"),
}
_ROW_EVENTS = (EventKind.ACTIVITY, EventKind.STEP, EventKind.WAIT, EventKind.HEARTBEAT)
_SILENT_WAIT = 1.5 * HEARTBEAT_INTERVAL
"""Seconds without a heartbeat after which a wait has ended. A wait reports no end, because it can also be canceled."""
_NAME_WIDTH = 30


@dataclass
class Row:
    """The progress of a node, of the cluster or of another resource. Times are seconds since the update began."""

    name: str
    done: list[str] = field(default_factory=list)
    running: dict[str, StepLabel] = field(default_factory=dict)
    """The steps that Pulumi has begun, by URN."""
    activity: str = ""
    """What the latest message says that the node does or waits for."""
    detail: str = ""
    """What a long wait has last observed."""
    reporter: str = ""
    """The URN that the latest message came with, or "" if the program has sent it."""
    since: float = 0.0
    """When the activity, or else the step, began."""
    expires: float = math.inf
    """When the activity is over, unless a heartbeat arrives first."""
    started: float = 0.0
    """When the step began, not counting its time in the queue."""
    unfinished: str = ""
    """What was going on when a step ended with an error."""
    queued: list[str] = field(default_factory=list)
    """The steps that are planned or begun, and have not succeeded."""

    @property
    def current(self) -> str:
        """What is going on, or "" if the row is idle or queued."""
        return self.activity or next((step.running for step in self.running.values() if not step.is_gated), "")

    @property
    def is_bystander(self) -> bool:
        """Whether the row has no step, and only the program has reported on it."""
        return not self.reporter and not self.running

    @property
    def wait(self) -> str:
        """What is going on, and what that wait has last observed."""
        return f"{self.current}; {self.detail}" if self.activity and self.detail else self.current


class Progress:
    """The rows of one update. Steps outside the plan, such as those of the platform, are added as they begin."""

    def __init__(self, plan: RolloutPlan | None = None) -> None:
        self._plan = plan = plan or RolloutPlan()
        self.rows = {
            name: Row(name, queued=[_PLANNED_STEPS[step.kind].running for step in steps])
            for name, steps in plan.steps.items()
        }
        upgraded = plan.nodes_with(StepKind.UPGRADE, StepKind.KUBERNETES)
        self._only_new_images = set(upgraded).difference(plan.nodes_with(StepKind.CONFIG))
        self._owners: dict[str, Row] = {}  # by the URN of a step
        self._errors: dict[str, str] = {}  # by URN
        self._imported: set[str] = set()  # the names of rows
        self._upgraded: dict[str, set[str]] = {}  # the Kubernetes components whose upgrade has begun, by node

    @property
    def in_order(self) -> tuple[Row, ...]:
        """The planned nodes in rollout order, and then the other rows by name."""
        others = sorted(self.rows.keys() - self._plan.steps.keys())
        return tuple(self.rows[name] for name in (*self._plan.steps, *others))

    def observe(self, event: Event, now: float) -> Iterator[tuple[Row, str, float | None]]:
        """Apply an event. Yield the row and text of a new activity, or of a finished step with its duration."""
        if begun := event.get("resourcePreEvent"):
            self._begin(begun["metadata"], now)
        elif ended := event.get("resOutputsEvent") or event.get("resOpFailedEvent"):
            yield from self._end(ended["metadata"]["urn"], now, has_failed="resOpFailedEvent" in event)
        elif diagnostic := event.get("diagnosticEvent"):
            urn = diagnostic.get("urn", "")
            if diagnostic["severity"] == "error":
                # If the gate after a change fails, Pulumi still reports the step as done.
                self._errors[urn] = diagnostic["message"]
            elif diagnostic["severity"] == "info":
                line = " ".join(message_of(diagnostic).split())
                yield from self._report(ProgressEvent.parse(line), urn, now)

    def clear_ended_waits(self, now: float) -> None:
        """Forget each wait whose heartbeats have stopped."""
        for row in self.rows.values():
            if row.activity and now >= row.expires:
                row.activity = ""
                row.since = row.started

    def _row(self, name: str) -> Row:
        return self.rows.setdefault(name, Row(name))

    def _begin(self, metadata: Event, now: float) -> None:
        urn, operation = metadata["urn"], _OPERATIONS.get(metadata["op"]) or str(metadata["op"])
        name, token, state = urn_name(urn), urn_type(urn), metadata.get("new") or metadata.get("old") or {}
        is_retained = (metadata.get("old") or {}).get("retainOnDelete")
        if step := _CLUSTER_STEPS.get((token, operation)):
            name = CLUSTER
        elif not (step := _NODE_STEPS.get((token, operation))):
            if operation not in _VERBS or not state.get("custom") or token.partition(":")[0] in tokens.NODE_PACKAGES:
                return
            kind, (running, done) = describe_kind(token.rpartition(":")[2]), _VERBS[operation]
            step = StepLabel(f"{running} the {kind}", f"{kind} {done}")
        if operation == "delete" and is_retained and token.partition(":")[0] not in tokens.NODE_PACKAGES:
            # Pulumi reports a deletion, but leaves the resource on the platform.
            kind = describe_kind(token.rpartition(":")[2])
            step = StepLabel(f"dropping the {kind} from the state", f"{kind} dropped from the state")
        row = self._owners[urn] = self._row(name)
        if step is _PLANNED_STEPS[StepKind.CONFIG] and name in self._only_new_images:
            step = StepLabel("recording its images", "", is_gated=True)  # the end of its upgrade, not a step of its own
        elif step.running not in row.queued:
            row.queued.append(step.running)
        row.running[urn] = step._replace(done=step.done.format(version=(state.get("inputs") or {}).get("version")))
        if step is not _PLANNED_STEPS[StepKind.MOVE]:  # Its resource only records a move that began earlier.
            row.started = now
        row.activity, row.since = "", now

    def _end(self, urn: str, now: float, *, has_failed: bool) -> Iterator[tuple[Row, str, float]]:
        if owner := self._owners.pop(urn, None):
            step = owner.running.pop(urn)
            if has_failed or urn in self._errors:
                owner.unfinished = _describe_failure(owner, step, self._errors.get(urn, ""))
                if urn_type(urn) == tokens.KUBERNETES and is_time_limit(self._errors.get(urn, "")):
                    self._record_paused_upgrade(step)
            elif step.done:
                if owner.name in self._imported and step.running in _IMPORTS:
                    step = step._replace(done=_IMPORTS[step.running])
                owner.done.append(step.done)
                covered = [*self.rows.values()] if owner.name == CLUSTER else [owner]
                for row in covered:
                    row.queued = [queued for queued in row.queued if queued != step.running]
                yield owner, step.done, now - owner.started
        for row in self.rows.values():  # a gate also waits for nodes that have no step of their own
            if row is owner or row.reporter == urn or (owner and row.is_bystander):
                row.activity = ""

    def _record_paused_upgrade(self, step: StepLabel) -> None:
        """A Kubernetes upgrade pauses only before a batch of kubelets, so all that it has begun is finished."""
        for name, components in self._upgraded.items():
            row = self.rows[name]
            if KUBELET.name in components:
                row.done.append(step.done)
                row.queued = [queued for queued in row.queued if queued != step.running]
            else:
                row.done.append(f"its control plane {step.done}")
        for row in self.rows.values():
            row.queued = ["upgrading the kubelet" if queued == step.running else queued for queued in row.queued]

    def _report(self, event: ProgressEvent, urn: str, now: float) -> Iterator[tuple[Row, str, None]]:
        if event.kind is EventKind.IMPORT:
            self._imported.add(event.node or CLUSTER)
        is_about_node = bool(event.address) or event.node in self.rows
        if event.kind not in _ROW_EVENTS or not is_about_node:
            return
        row, text = self._row(event.node), event.description
        component = text.partition(" ")[0]
        if event.kind is EventKind.STEP and any(component == known.name for known in COMPONENTS):
            self._upgraded.setdefault(row.name, set()).add(component)
        for other in self.rows.values():
            if other is row:
                continue
            if urn and other.reporter == urn:  # one resource works through the nodes
                other.activity = ""
            elif event.kind is EventKind.STEP and other.is_bystander and other.expires == math.inf:
                other.activity = ""  # It prepared this step, as its firewall does for a move.
        if not row.current:
            row.started = now
        row.detail = f"last seen: {event.seen}" if event.seen and event.kind is not EventKind.STEP else ""
        row.reporter = urn
        has_heartbeats = event.kind in (EventKind.WAIT, EventKind.HEARTBEAT)
        row.expires = now + _SILENT_WAIT if has_heartbeats else math.inf
        if text != row.activity:
            row.activity, row.since = text, now
            yield row, row.wait, None


def name_width(names: Iterable[str]) -> int:
    """Return the width of the column of names. A very long one, such as a boot image's, does not widen it."""
    return max((len(name) for name in names if len(name) <= _NAME_WIDTH), default=0)


def _describe_failure(row: Row, step: StepLabel, error: str) -> str:
    """Return what was going on when a step failed, or "" if it never left the queue."""
    if is_consequence(error) or is_time_limit(error):
        return ""
    if row.activity:
        return f"{step.running}: {row.activity}"
    return "" if step.is_gated and is_from_gate(error) else step.running
