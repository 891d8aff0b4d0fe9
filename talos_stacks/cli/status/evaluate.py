"""What was seen, as rows, and what of it is not as it should be."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.cli.status import gateway
from talos_stacks.cli.status.collect import Seen
from talos_stacks.cli.status.desired import IN_STEP, Wanted
from talos_stacks.clients.talos.members import stranger
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.node_status import Report
from talos_stacks.lifecycle.node.annotations import marker_in
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.topology import Node, Topology

_SOON = timedelta(days=30)


@dataclass(frozen=True)
class Status:
    """One look at a stack. ``findings`` are lines about what is wrong or unknown; ``todo`` is what `up` would do.

    ``notes`` name what the role of the credentials cannot check; they are no fault of the cluster.
    """

    stack: str
    cluster: Mapping[str, Any]
    nodes: tuple[Mapping[str, Any], ...]
    findings: tuple[str, ...]
    todo: tuple[str, ...]
    notes: tuple[str, ...] = ()

    @classmethod
    def of(cls, stack: str, wanted: Wanted, seen: Seen) -> "Status":
        """Put it together."""
        topology = wanted.topology
        nodes = tuple(_node(node, seen, wanted) for node in topology.nodes)
        ends = wanted.certificates()
        cluster = {
            "name": topology.name,
            "talos": _running(row["version"] for row in nodes),
            "kubernetes": _running(row["kubelet"] for row in nodes),
            "members": len(seen.etcd.etcd.seats),
            "voters": len(seen.etcd.etcd.voters),
            "quorum": seen.etcd.etcd.has_quorum,
            "endpoint": topology.endpoint.url,
            "endpointAnswers": None if seen.unchecked else seen.kubernetes is not None,
            "certificates": {name: _day(end) for name, end in ends.items()},
        }
        findings = (
            *_of_files(wanted),
            *_of_nodes(topology, seen),
            *gateway.findings(stack, topology, seen.opened, seen.machines),
            *_of_rows(nodes),
            *_of_cluster(topology, seen),
            *_of_ends(ends),
        )
        notes = (_unchecked(topology, seen),) if seen.unchecked and seen.unchecked.denied else ()
        return cls(stack, cluster, nodes, findings, tuple(_todo(wanted, seen)), notes)


def _running(versions: Iterable[str | None]) -> str:
    return " and ".join(sorted({each for each in versions if each})) or "unknown"


def _todo(wanted: Wanted, seen: Seen) -> Iterator[str]:
    leaving = wanted.leaving
    if wanted.state:
        yield from (f"end the rotation of the {KINDS[kind]}" for kind in wanted.state.rotating)
    for node in wanted.topology.nodes:
        found = [] if node.name in leaving else list(wanted.todo(node, seen.machines[node.name]))
        if (there := (seen.kubernetes or {}).get(node.name)) and marker_in(there.annotations):
            found.append("end its upgrade")
        if found:
            yield f"{node.name}: {', '.join(found)}"
    yield from (f"{name}: leave the cluster" for name in leaving)
    yield from _of_kubeadm(wanted.topology, seen)


def _of_kubeadm(topology: Topology, seen: Seen) -> Iterator[str]:
    """The machines that are still kubeadm's, and who takes their places."""
    move = topology.move
    successors = {node.replaces: node.name for node in move.order} if move else {}
    members = {seat.member.hostname for seat in seen.etcd.etcd.seats}
    for old in move.kubeadm.nodes if move else ():
        if old.name in seen.foreign or (old.is_controlplane and old.name in members):
            then = f"{successors[old.name]} takes its place" if old.name in successors else "no node replaces it"
            yield f"{old.name}: is still kubeadm's; {then}"


def _node(node: Node, seen: Seen, wanted: Wanted) -> dict[str, Any]:
    report = seen.machines[node.name]
    kubernetes = (seen.kubernetes or {}).get(node.name)
    status = report.status
    return {
        "name": node.name,
        "role": node.role,
        "address": str(node.address),
        "version": report.version,
        "schematic": report.schematic,
        "stage": status.stage.name.lower() if status else "maintenance" if report.maintenance else None,
        "ready": status.ready if status else False if report.maintenance else None,
        "etcd": _member(node, seen) if node.is_controlplane else "none",
        "time": report.time,
        "kubelet": kubernetes.kubelet if kubernetes else None,
        "kubernetesReady": kubernetes.ready if kubernetes else None,
        "cordoned": kubernetes.unschedulable if kubernetes else None,
        "configuration": wanted.configuration(node, report),
        "certificateUntil": _day(report.certificate_until),
    }


def _member(node: Node, seen: Seen) -> str | None:
    """What the member of a control plane is: leader, voter, learner or none; None where that is unknown."""
    if not seen.etcd.etcd.seats:
        return seen.etcd.role_on(node.name)
    seat = next((each for each in seen.etcd.etcd.seats if each.view and each.view.name == node.name), None)
    return seen.etcd.role_of(seat) if seat else "none"


def _of_files(wanted: Wanted) -> Iterator[str]:
    if wanted.faults:
        yield f"the files have faults, so what `up` would do is not known: {wanted.faults}; see `talos-stacks check`"
    for name in wanted.missing:
        yield f"{name} is in the state and not in the stack file: a preview says what to do"


def _of_nodes(topology: Topology, seen: Seen) -> Iterator[str]:
    """What machines say that is wrong, and those that say nothing, of which nothing is known."""
    for node in topology.nodes:
        report = seen.machines[node.name]
        if report.unknown:
            yield f"{node.name} is {'not configured' if report.maintenance else 'unknown'}: {report.unknown}"
        elif why := _not_ready(report):
            yield f"{node.name} is {why}"
        if report.time is False:
            yield f"{node.name}: its time is not synchronised"


def _not_ready(report: Report) -> str:
    status = report.status
    if status is None:
        return "unknown: it does not say what stage it is in"
    if status.stage is Stage.RUNNING and status.ready:
        return ""
    reasons = "; ".join(f"{name}: {reason}" for name, reason in status.unmet)
    return f"{status.stage.name.lower()} and not ready" + (f" ({reasons})" if reasons else "")


def _of_rows(nodes: tuple[Mapping[str, Any], ...]) -> Iterator[str]:
    for row in nodes:
        if row["configuration"] not in (None, IN_STEP):
            yield f"{row['name']}: its configuration is {_CONFIGURATION[row['configuration']]}"
        if row["kubernetesReady"] is False:
            yield f"{row['name']}: its Node is not ready"
        if row["cordoned"]:
            yield f"{row['name']}: its Node is cordoned"


_CONFIGURATION = {
    "staged": "staged: it takes what was applied with its next reboot",
    "differs": "not what was applied last: somebody else changed it; `talos-stacks diff` says what",
}


def _of_cluster(topology: Topology, seen: Seen) -> Iterator[str]:
    etcd = seen.etcd.etcd
    told = {name for name, report in seen.machines.items() if report.unknown}
    # Without the keys in the state nobody can ask them: then they are among the strangers.
    old = {node.name for node in topology.move.control_planes} if topology.move else set()
    known = [stranger(seat, etcd) for seat in etcd.strangers if seat.member.hostname in old]
    for reason in etcd.doubts():
        if reason.unknown not in told and reason not in known:
            yield f"etcd: {reason.words}; {reason.cure}"
    for view in etcd.not_voting:
        if view.up is not None and etcd.seats:
            yield f"etcd: {view.name} does not vote: {view.said or 'it is no member'}"
    for alarm in seen.etcd.alarms or ():
        yield f"etcd: the alarm {alarm.kind} is raised; `talos-stacks etcd status` says more"
    yield from _of_kubernetes(topology, seen)


def _unchecked(topology: Topology, seen: Seen) -> str:
    return f"{topology.endpoint.url} was not checked, so Nodes are unknown: {seen.why}"


def _of_kubernetes(topology: Topology, seen: Seen) -> Iterator[str]:
    if seen.unchecked:
        if not seen.unchecked.denied:
            yield _unchecked(topology, seen)
        return
    if seen.kubernetes is None:
        yield f"{topology.endpoint.url} does not answer, so Nodes are unknown: {seen.why}"
        return
    for node in topology.nodes:
        if node.name not in seen.kubernetes:
            yield f"{node.name}: Kubernetes has no Node of it"


def _of_ends(ends: Mapping[str, datetime]) -> Iterator[str]:
    for name, end in ends.items():
        if end - datetime.now(UTC) < _SOON:
            yield f"{name} ends on {_day(end)}"


def _day(end: datetime | None) -> str | None:
    return f"{end:%Y-%m-%d}" if end else None
