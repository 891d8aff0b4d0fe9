"""Turn a cluster's observed state into table rows, findings and pending changes."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta
from typing import Any

from talos_stacks.clients.kubernetes.addons import NOT_USABLE
from talos_stacks.clients.kubernetes.nodes import Node as KubernetesNode
from talos_stacks.clients.talos.models import Stage
from talos_stacks.engine.status import collect
from talos_stacks.engine.status.collect import ClusterObservation
from talos_stacks.engine.status.desired import APPLIED, DIFFERS, STAGED, TRIED, DesiredState
from talos_stacks.engine.status.patch_releases import newer_patches, patch_notes
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.lifecycle.health.members import describe_unknown_member
from talos_stacks.lifecycle.inspection.fit import SECURE_BOOT_OFF
from talos_stacks.lifecycle.node.open_records import Work, combine_per_node
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, CommunitySupport, community_support
from talos_stacks.machinery.releases.versions import Contract, Version, parse_tag
from talos_stacks.state.resource import CA_KINDS, KINDS
from talos_stacks.state.update_records import has_ended
from talos_stacks.topology import Node, Topology

_GUIDE = "docs/reference/versions.md#community-support"


@dataclass(frozen=True)
class TalosSupport:
    """The state, which is None if no node reports its version, and a note unless the support is active."""

    state: CommunitySupport | None = None
    notes: tuple[str, ...] = ()

    @classmethod
    def of(cls, reports: Mapping[str, NodeReport], today: date) -> TalosSupport:
        """Evaluate what the nodes report. A node in maintenance mode runs its boot medium, and does not count."""
        nodes: dict[Contract, list[str]] = {}
        for name, report in reports.items():
            version = parse_tag(report.version or "")
            if version and not report.maintenance:
                nodes.setdefault(version.contract, []).append(name)
        if not nodes:
            return cls()
        oldest = min(nodes)
        state = community_support(oldest, today)
        if state is CommunitySupport.ACTIVE:
            return cls(state)
        subject = f"Talos {oldest}"
        if len(nodes) > 1:
            subject += f" (on {join_names(nodes[oldest], limit=3)})"
        following = Contract(oldest.major, oldest.minor + 1)
        if state is CommunitySupport.ENDED and following > NEWEST_TALOS:
            note = (
                f"{subject} is out of community support, and this version of talos-stacks runs {following} only"
                f" untested ({_GUIDE})"
            )
        elif state is CommunitySupport.ENDED:
            note = f"{subject} is out of community support; upgrade to {following} ({_GUIDE})"
        else:
            note = (
                f"{subject} is probably out of community support, because {following} should be released by now;"
                f" update talos-stacks, and then upgrade Talos ({_GUIDE})"
            )
        return cls(state, (note,))


_EXPIRY_WARNING = timedelta(days=30)
_RENEWAL_OVERDUE = timedelta(hours=11)
"""A node's API certificate lasts 24 hours, and Talos renews it every 12 (controllers/secrets/api.go)."""
_NOT_COMPARED = "changes of the program and its patches are not shown here; see `talos-stacks preview`"


@dataclass(frozen=True)
class Status:
    """A stack's status, as `--output json` prints it.

    ``findings`` describe what is unhealthy or unknown, and ``pending_changes`` what `up` would do. ``notes`` name what
    the credentials' role cannot check, which is not a problem of the cluster.
    """

    stack: str
    cluster: Mapping[str, Any]
    nodes: tuple[Mapping[str, Any], ...]
    findings: tuple[str, ...]
    todo: tuple[str, ...]
    notes: tuple[str, ...] = ()
    unfinished: tuple[Mapping[str, Any], ...] = ()
    """The work that was not seen to finish. The entries of a node are also one finding, or a note."""

    @classmethod
    def of(
        cls,
        stack: str,
        desired: DesiredState,
        observed: ClusterObservation,
        is_updating: Callable[[], bool] = lambda: False,
        releases: Collection[Version] = (),
    ) -> Status:
        """Evaluate the observed state against the desired state.

        ``is_updating`` is called only for a finding. ``releases`` are those of Talos that the Image Factory has.
        """
        topology = desired.topology
        nodes = tuple(_node_row(node, observed, desired) for node in topology.nodes)
        expiries = desired.certificate_expiries()
        support = TalosSupport.of(observed.machines, datetime.now(UTC).date())
        patches = newer_patches(topology, observed.machines, releases)
        others = _other_nodes(desired, observed)
        cluster = {
            "name": topology.name,
            "talos": _distinct_versions(row["version"] for row in nodes),
            "talosSupport": support.state,
            "newerTalosPatch": str(max(patches)) if patches else None,
            "kubernetes": _distinct_versions(row["kubelet"] for row in nodes),
            "members": len(observed.etcd.etcd.members),
            "voters": len(observed.etcd.etcd.voters),
            "membersDown": sum(1 for it in observed.etcd.etcd.members if it.view and it.view.in_file and not it.up),
            "quorum": observed.etcd.etcd.has_quorum,
            "otherNodes": None if observed.kubernetes is None else len(others),
            "otherNodesReady": None if observed.kubernetes is None else sum(node.ready for node in others),
            "endpoint": topology.endpoint.url,
            "endpointAnswers": None if observed.unchecked else observed.kubernetes is not None,
            "certificates": {name: _format_date(expiry) for name, expiry in expiries.items()},
        }
        unfinished = {record.node for record in observed.open_records if not record.is_held}
        pending = () if observed.total_loss else tuple(_pending_changes(desired, observed))
        findings = (
            *_file_findings(desired),
            *_update_findings(desired, is_updating),
            *_program_findings(desired, pending),
            *_version_findings(desired, observed),
            *_node_findings(topology, observed, unfinished),
            *observed.offline_hosts,
            *collect.findings(stack, topology, observed.open_ports, observed.machines),
            *observed.stale_vms.findings,
            *_row_findings([row for row in nodes if row["name"] not in unfinished], is_updating),
            *_record_findings(topology, observed, lambda: desired.state is not None and is_updating()),
            *_removal_findings(observed, lambda: desired.state is not None and is_updating()),
            *_cluster_findings(topology, observed, unfinished),
            *_other_node_findings(others),
            *_expiry_findings(expiries),
        )
        notes = (_unchecked_note(topology, observed),) if observed.unchecked and observed.unchecked.denied else ()
        return cls(
            stack,
            cluster,
            nodes,
            findings,
            () if desired.is_opaque else pending,
            (
                *notes,
                *_withheld_notes(observed),
                *([_NOT_COMPARED] if desired.is_opaque else ()),
                *_held_notes(desired, observed),
                *(str(record) for record in combine_per_node(observed.open_records) if record.is_held),
                *_secure_boot_notes(observed),
                *_renewal_notes(observed),
                *_other_node_notes(others),
                *observed.takeovers,
                *observed.stale_vms.notes,
                *support.notes,
                *patch_notes(topology, patches),
            ),
            tuple(record.to_json() for record in observed.open_records),
        )


def rollout_blockers(desired: DesiredState, observed: ClusterObservation) -> Iterator[str]:
    """Yield why a cluster is no evidence that its files work: it does not run them yet, or it is unhealthy.

    A held node, a manual edit, a cordon, an open port or a certificate that expires soon is no such reason.
    """
    topology = desired.topology.without_held_nodes()
    yield from _file_findings(desired)
    yield from _update_findings(desired)
    yield from _version_findings(desired, observed)
    yield from _node_findings(topology, observed)
    yield from (str(record) for record in combine_per_node(observed.open_records) if not record.is_held)
    for node in topology.nodes:
        row = _node_row(node, observed, desired)
        if actions := ", ".join(desired.pending_changes(node, observed.machines[node.name])):
            yield f"{node.name}: `up` has yet to {actions}" + ("; it is held" if node.hold else "")
        if row["configState"] in (STAGED, TRIED):
            yield f"{node.name}: its machine config {_CONFIG_PROBLEMS[row['configState']]}"
        if row["kubernetesReady"] is False:
            yield f"{node.name}: its Node is not ready"
    yield from _cluster_findings(topology, observed, [node.name for node in desired.topology.held])


def _distinct_versions(versions: Iterable[str | None]) -> str:
    return " and ".join(sorted({version for version in versions if version})) or "unknown"


def _pending_changes(desired: DesiredState, observed: ClusterObservation) -> Iterator[str]:
    leaving = desired.retiring_nodes
    if desired.state:
        yield from (f"complete the rotation of the {KINDS[kind]}" for kind in desired.state.rotating)
        yield from (f"rotate the {KINDS[kind]}" for kind in desired.requested_rotations)
    for node in desired.topology.nodes:
        report, found = observed.machines[node.name], (observed.kubernetes or {}).get(node.name)
        actions = [] if node.name in leaving else list(desired.pending_changes(node, report, found))
        if any((record.node, record.kind) == (node.name, Work.UPGRADE) for record in observed.open_records):
            actions.append("complete its upgrade")
        if actions and not node.hold:
            yield f"{node.name}: {', '.join(actions)}"
    yield from (f"{name}: remove it from the cluster" for name in leaving)
    yield from (f"{name}: delete its VM" for name in desired.leftover_machines)
    yield from _pending_migrations(desired.topology, observed)


def _program_findings(desired: DesiredState, pending: Iterable[str]) -> Iterator[str]:
    """Report the pending changes without a promise that `up` makes them."""
    if desired.lacks_cluster:
        yield from (f"the program has no Cluster, so `up` does not do this: {line}" for line in pending)
    elif desired.is_stored:
        yield from (f"the topology of the last update still needs this: {line}" for line in pending)


def _update_findings(desired: DesiredState, is_updating: Callable[[], bool] = lambda: False) -> Iterator[str]:
    if desired.resources is None or has_ended(desired.resources):
        return
    if is_updating():
        yield "an update is running; check again when it has finished"
    else:
        yield "the last update has not finished; run `talos-stacks up` to finish it, or after a revert to undo it"


def _withheld_notes(observed: ClusterObservation) -> Iterator[str]:
    nodes = defaultdict[str, list[str]](list)
    for name, inspection in observed.inspections.items():
        for effect in inspection.withheld:
            nodes[effect].append(name)
    for effect, names in nodes.items():
        yield f"the check of the {effect} did not run on {join_names(names)}, because it needs the role os:admin"


def _secure_boot_notes(observed: ClusterObservation) -> Iterator[str]:
    """A node without Secure Boot is healthy, and must not hold up the stacks that follow this one."""
    for name, inspection in observed.inspections.items():
        yield from (f"{name}: {fault}" for fault in inspection.all_faults if fault == SECURE_BOOT_OFF)


def _renewal_notes(observed: ClusterObservation) -> Iterator[str]:
    for name, report in observed.machines.items():
        expiry = report.certificate_until
        if expiry and expiry - datetime.now(UTC) < _RENEWAL_OVERDUE:
            yield (
                f"{name} has not renewed its Talos API certificate, which expires at {expiry:%Y-%m-%d %H:%M} UTC;"
                " check the node's clock"
            )


def _held_notes(desired: DesiredState, observed: ClusterObservation) -> Iterator[str]:
    for node in desired.topology.held:
        if desired.is_opaque:
            yield f"{node.name} is held"
            continue
        actions = join_names(desired.pending_changes(node, observed.machines[node.name]))
        yield f"{node.name} is held" + (
            f"; when the hold ends, `up` will {actions}" if actions else ", and misses no upgrade or config change"
        )


def _pending_migrations(topology: Topology, observed: ClusterObservation) -> Iterator[str]:
    migration = topology.migration
    successors = {node.replaces: node.name for node in migration.order} if migration else {}
    members = {membership.info.hostname for membership in observed.etcd.etcd.members}
    for old in migration.kubeadm.nodes if migration else ():
        if old.name in observed.foreign or (old.is_controlplane and old.name in members):
            plan = f"{successors[old.name]} replaces it" if old.name in successors else "no node replaces it"
            yield f"{old.name}: still runs kubeadm; {plan}"


def _record_findings(
    topology: Topology, observed: ClusterObservation, is_updating: Callable[[], bool]
) -> Iterator[str]:
    """Yield one line for each node with open records. It has the node's problems, but only the records' way out."""
    records = [record for record in combine_per_node(observed.open_records) if not record.is_held]
    if records and is_updating():
        names = join_names([record.node for record in records], limit=5)
        yield f"{names}: work is unfinished while an update is running; check again when it has finished"
        return
    nodes = {node.name: node for node in topology.nodes}
    for record in records:
        causes = [record.cause]
        if node := nodes.get(record.node):
            if state := _describe_bad_state(observed.machines[node.name]):
                causes.append(f"it is {state}")
            causes += [problem for problem, *_ in _node_problems(node, observed)]
        yield str(replace(record, cause="; ".join(causes)))


def _removal_findings(observed: ClusterObservation, is_updating: Callable[[], bool]) -> Iterator[str]:
    for node in observed.unfinished_removals:
        cordon = "it is cordoned, and " if node.unschedulable else ""
        advice = "to finish it, run `talos-stacks up`; to return it to service, run `talos-stacks recover`"
        if is_updating():
            advice = "an update is running, and may be waiting for you to power it off"
        yield f"{node.name}: its removal is unfinished, so {cordon}it may be off or out of the load balancer; {advice}"


def _node_row(node: Node, observed: ClusterObservation, desired: DesiredState) -> dict[str, Any]:
    report = observed.machines[node.name]
    kubernetes = (observed.kubernetes or {}).get(node.name)
    status = report.status
    is_ready = status.ready if status else None
    if report.maintenance or node.name in observed.cut_off:
        is_ready = False
    return {
        "name": node.name,
        "role": node.role,
        "held": node.hold,
        "address": str(node.address),
        "version": report.version,
        "schematic": report.schematic,
        "stage": status.stage.name.lower() if status else "maintenance" if report.maintenance else None,
        "ready": is_ready,
        "etcd": _etcd_role(node, observed) if node.is_controlplane else "none",
        "time": report.time,
        "kubelet": kubernetes.kubelet if kubernetes else None,
        "kubernetesReady": kubernetes.ready if kubernetes else None,
        "cordoned": kubernetes.unschedulable if kubernetes else None,
        "configState": desired.config_state(node, report),
        "certificateUntil": _format_date(report.certificate_until),
    }


def _etcd_role(node: Node, observed: ClusterObservation) -> str | None:
    """Return a control plane's etcd role: leader, voter, learner or none. Return None if it is unknown."""
    if not observed.etcd.etcd.members:
        return observed.etcd.role_on(node.name)
    membership = next(
        (candidate for candidate in observed.etcd.etcd.members if candidate.view and candidate.view.name == node.name),
        None,
    )
    return observed.etcd.role_of(membership) if membership else "none"


def _file_findings(desired: DesiredState) -> Iterator[str]:
    if desired.error_summary:
        yield f"the files have errors, so changes are unknown: {desired.error_summary}; see `talos-stacks check`"
    for name in () if desired.is_opaque else desired.unlisted_nodes:
        yield f"{name} is in the state but not in the stack file; run a preview for the fix"
    for name, error in desired.failed_machines.items():
        yield f"{name}: the creation of its VM failed, so `up` replaces it: {error}"


def _version_findings(desired: DesiredState, observed: ClusterObservation) -> Iterator[str]:
    for node in () if desired.lacks_cluster else desired.topology.nodes:
        if not node.hold and (obstacle := desired.compare(node, observed.machines[node.name]).obstacle):
            yield obstacle


def _node_findings(topology: Topology, observed: ClusterObservation, ignored: Collection[str] = ()) -> Iterator[str]:
    for node in topology.nodes:
        if node.name not in ignored:
            if state := _describe_bad_state(observed.machines[node.name]):
                yield f"{node.name} is {state}"
            yield from (f"{node.name}: {'; '.join(problem)}" for problem in _node_problems(node, observed))


def _node_problems(node: Node, observed: ClusterObservation) -> Iterator[tuple[str, ...]]:
    """Yield each problem that a node reports, followed by its hint if it has one."""
    report = observed.machines[node.name]
    if node.name in observed.cut_off and not _describe_bad_state(report):
        problem = "its kubelet does not renew its Lease, so the node is cut off from the cluster"
        yield problem, f"see `talosctl -n {node.address} logs kubelet`"
    if report.status and report.schematic is None:
        yield "it did not report its schematic, so a pending installation is unknown", "try again"
    yield from ((pull.seen, pull.hint) for pull in report.failed_pulls)
    if report.installation and not report.failed_pulls:
        yield (report.installation,)
    if inspection := observed.inspections.get(node.name):
        yield from ((f"{it.subject}: {it.problem}", it.hint) for it in inspection.all_faults if it != SECURE_BOOT_OFF)
        yield from ((f"cannot check its {name}: {error}",) for name, error in inspection.unknown.items())
    if report.time is False:
        yield ("its clock is not synchronized",)


def _describe_bad_state(report: NodeReport) -> str:
    if report.unknown:
        return f"{'not configured' if report.maintenance else 'unknown'}: {report.unknown}"
    status = report.status
    if status is None:
        return "unknown: it did not report its stage"
    if status.stage is Stage.RUNNING and status.ready:
        return ""
    reasons = "; ".join(f"{name}: {reason}" for name, reason in status.unmet)
    return f"{status.stage.name.lower()} and not ready" + (f" ({reasons})" if reasons else "")


def _row_findings(nodes: Collection[Mapping[str, Any]], is_updating: Callable[[], bool]) -> Iterator[str]:
    problems = dict(_CONFIG_PROBLEMS)
    if any(row["configState"] == DIFFERS for row in nodes) and is_updating():
        problems[DIFFERS] = "differs from the state while an update is running; check again when it has finished"
    for row in nodes:
        if row["configState"] not in (None, APPLIED):
            yield f"{row['name']}: its machine config {problems[row['configState']]}"
        if row["kubernetesReady"] is False:
            yield f"{row['name']}: its Node is not ready"
        if row["cordoned"]:
            yield f"{row['name']}: its Node is cordoned"


_CONFIG_PROBLEMS = {
    STAGED: "is staged, and takes effect at the next reboot",
    TRIED: "is in try mode; unless a running update keeps it, Talos reverts it after rollout.tryTimeout or at a reboot",
    DIFFERS: "was changed outside Pulumi; see `talos-stacks diff`",
}


def _cluster_findings(topology: Topology, observed: ClusterObservation, ignored: Collection[str] = ()) -> Iterator[str]:
    if observed.total_loss:
        yield f"etcd: {observed.total_loss}"
        return
    if not topology.migration and all(observed.machines[node.name].maintenance for node in topology.controlplanes):
        return  # there is no etcd and no Kubernetes to report on
    etcd = observed.etcd.etcd
    already_reported = {name for name, report in observed.machines.items() if report.unknown or name in ignored}
    # kubeadm's members can only be queried with the keys in the state. Without those, they appear as unknown members.
    kubeadm_names = {node.name for node in topology.migration.control_planes} if topology.migration else set()
    expected = [
        describe_unknown_member(membership, etcd)
        for membership in etcd.unknown_members
        if membership.info.hostname in kubeadm_names
    ]
    for reason in etcd.doubts():
        if reason.unknown not in already_reported and reason not in expected:
            yield f"etcd: {reason.message}; {reason.hint}"
    for line in etcd.describe_missing_votes(ignored):
        yield f"etcd: {line}"
    for alarm in observed.etcd.alarms or ():
        yield f"etcd: a {alarm.kind} alarm is active; see `talos-stacks etcd status`"
    yield from _kubernetes_findings(topology, observed, ignored)


def _unchecked_note(topology: Topology, observed: ClusterObservation) -> str:
    return f"{topology.endpoint.url} was not checked, so Nodes are unknown: {observed.kubernetes_error}"


def _kubernetes_findings(topology: Topology, observed: ClusterObservation, ignored: Collection[str]) -> Iterator[str]:
    if observed.unchecked:
        if not observed.unchecked.denied:
            yield _unchecked_note(topology, observed)
        return
    if observed.kubernetes is None:
        url = topology.remote_access.kubernetes_url or topology.endpoint
        yield f"{url} is unreachable, so Nodes are unknown: {observed.kubernetes_error}"
        return
    for node in (node for node in topology.nodes if node.name not in ignored):
        if node.name not in observed.kubernetes:
            yield f"{node.name}: it has no Kubernetes Node"
        elif not observed.kubernetes[node.name].is_initialized:
            yield (
                f"{node.name}: no cloud controller manager has initialized its Node, so it runs no workload; see"
                f" {NOT_USABLE}"
            )


def _other_nodes(desired: DesiredState, observed: ClusterObservation) -> list[KubernetesNode]:
    """A node that retires, or is only in the state, has a line of its own."""
    known = {*desired.unlisted_nodes, *desired.retiring_nodes}
    return [node for node in observed.other_nodes if node.name not in known]


def _other_node_findings(others: Iterable[KubernetesNode]) -> Iterator[str]:
    for name in (node.name for node in others if not node.is_reporting):
        yield (
            f"the Node {name} belongs to no node of this stack, and its kubelet is silent, which stops the rolling"
            f" update of a DaemonSet; if its machine is gone, run `kubectl delete node {name}`"
        )


def _other_node_notes(others: Iterable[KubernetesNode]) -> Iterator[str]:
    """A working Node from elsewhere, such as an autoscaler's, is no problem of the cluster."""
    if names := [node.name + ("" if node.ready else " (not ready)") for node in others if node.is_reporting]:
        yield f"Nodes that belong to no node of this stack, and that `up` leaves alone: {', '.join(names)}"


def _expiry_findings(expiries: Mapping[str, datetime]) -> Iterator[str]:
    for name, expiry in expiries.items():
        if expiry - datetime.now(UTC) < _EXPIRY_WARNING:
            verb = "expired" if expiry < datetime.now(UTC) else "expires"
            kind = name.removesuffix("CA")
            hint = f"; replace it with `talos-stacks rotate-ca {kind}`" if kind in CA_KINDS else ""
            yield f"{name} {verb} on {_format_date(expiry)}{hint}"


def _format_date(expiry: datetime | None) -> str | None:
    return f"{expiry:%Y-%m-%d}" if expiry else None
