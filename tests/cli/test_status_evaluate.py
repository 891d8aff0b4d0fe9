"""How `talos-stacks status` evaluates the observed state."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED, Node
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.core import tokens
from talos_stacks.engine.status.collect import ClusterObservation
from talos_stacks.engine.status.desired import DesiredState
from talos_stacks.engine.status.evaluate import (
    Status,
    _cluster_findings,
    _expiry_findings,
    _file_findings,
    _pending_changes,
    _renewal_notes,
    _version_findings,
    rollout_blockers,
)
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.lifecycle.health.etcd_maintenance import EtcdReport
from talos_stacks.lifecycle.health.members import EtcdCluster, NodeView
from talos_stacks.lifecycle.inspection.effects import SECURE_BOOT, Inspection
from talos_stacks.lifecycle.inspection.fit import SECURE_BOOT_OFF
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.update_records import BEGUN, FINISHED, WRITTEN_BY, begun_output, finished_output
from talos_stacks.topology import load
from tests.cli.states import with_configs
from tests.topology.stacks import valid
from tests.versions import (
    KUBERNETES,
    NEXT_KUBERNETES_PATCH,
    PREVIOUS_KUBERNETES,
    PREVIOUS_TALOS,
    TALOS,
    kubernetes_release,
)


def kubelet_config(version: str) -> str:
    return f"version: v1alpha1\n---\napiVersion: v1alpha1\nkind: KubeletConfig\nimage: kubelet:{version}\n"


def etcd_findings(report: NodeReport) -> list[str]:
    """Return the etcd findings for a single control plane whose etcd state is unknown."""
    view = NodeView("cp-01", "192.168.1.121", up=None, problem="etcd has no leader")
    observed = ClusterObservation({"cp-01": report}, EtcdReport(EtcdCluster.of([view]), {}, None), {})
    return [line for line in _cluster_findings(load(valid()), observed) if "cp-01 is unknown" in line]


def test_unreachable_node_is_not_reported_again_for_etcd() -> None:
    assert etcd_findings(NodeReport("no connection")) == []


def test_unknown_etcd_state_of_a_reachable_node_is_reported() -> None:
    assert etcd_findings(NodeReport(version=TALOS)) == [
        "etcd: the state of cp-01 is unknown: etcd has no leader; check its console"
    ]


def test_dead_node_blocks_later_stacks_unless_it_is_held() -> None:
    def is_blocking(hold: bool) -> bool:
        cluster = valid()
        worker = next(node for node in cluster["nodes"] if node["role"] == "worker")
        worker["hold"] = hold
        topology = load(cluster)
        reports = {node.name: NodeReport("no connection") for node in topology.nodes}
        observed = ClusterObservation(reports, EtcdReport(EtcdCluster.of([]), {}, None), {})
        return any(worker["name"] in line for line in rollout_blockers(DesiredState(topology, None, {}), observed))

    assert is_blocking(hold=False) and not is_blocking(hold=True)


def test_etcd_member_of_a_held_node_does_not_block_later_stacks():
    def blockers(hold):
        cluster = valid()
        cluster["nodes"][0]["hold"] = hold
        topology = load(cluster)
        view = NodeView(topology.nodes[0].name, "192.168.1.121", up=None, problem="etcd has no leader")
        reports = {node.name: NodeReport(version=str(topology.versions.talos)) for node in topology.nodes}
        observed = ClusterObservation(reports, EtcdReport(EtcdCluster.of([view]), {}, None), {})
        return [line for line in rollout_blockers(DesiredState(topology, None, {}), observed) if "no leader" in line]

    assert blockers(hold=False) and not blockers(hold=True)


def test_node_that_no_cloud_controller_has_initialized_is_reported():
    topology = load(valid())
    nodes = {node.name: Node.of({"metadata": {"name": node.name}}) for node in topology.nodes}
    nodes["cp-01"] = replace(nodes["cp-01"], taints=frozenset({(UNINITIALIZED, "true", "NoSchedule")}))
    reports = {name: NodeReport(version=TALOS) for name in nodes}
    observed = ClusterObservation(reports, EtcdReport(EtcdCluster.of([]), {}, None), nodes)
    (finding,) = (line for line in _cluster_findings(topology, observed) if "initialized" in line)
    assert finding.startswith("cp-01: no cloud controller manager has initialized its Node")


def test_leftover_and_failed_vms_are_reported() -> None:
    topology = load(valid())
    first = topology.nodes[0].name
    errors = {first: "no valid host", "retired": ""}
    state = DeployedState(machines=set(errors), creation_errors=errors)
    desired = DesiredState(topology, state, dict.fromkeys((node.name for node in topology.nodes), ""))
    reports = {node.name: NodeReport("no connection") for node in topology.nodes}
    observed = ClusterObservation(reports, EtcdReport(EtcdCluster.of([]), {}, None), {})
    assert [line for line in _pending_changes(desired, observed) if "VM" in line] == ["retired: delete its VM"]
    assert list(_file_findings(desired)) == [
        f"{first}: the creation of its VM failed, so `up` replaces it: no valid host"
    ]


def test_remaining_kubeadm_nodes_are_listed_with_their_replacements() -> None:
    topology = load(valid("kubeadm"))
    members = tuple(EtcdMember(n, name, (), (), False) for n, name in enumerate(("cp-1", "master-2", "else"), 1))
    views = [
        NodeView(
            item.hostname, "", True, members, item.id, in_file=item.hostname == "cp-1"
        )  # kubeadm's are not queried
        for item in members
    ]
    observed = ClusterObservation(
        {}, EtcdReport(EtcdCluster.of(views), {}, None), {}, foreign=frozenset({"node-1.example.net"})
    )
    unknown_members = [
        line for line in _cluster_findings(topology, observed) if line.startswith("etcd: unknown member")
    ]
    assert len(unknown_members) == 1 and "unknown member else" in unknown_members[0]
    assert list(_pending_changes(DesiredState(topology.model_copy(update={"nodes": ()}), None, {}), observed)) == [
        "master-2: still runs kubeadm; cp-2 replaces it",
        "node-1.example.net: still runs kubeadm; worker-1 replaces it",
    ]


def test_only_values_that_were_read_cause_pending_changes() -> None:
    topology = load(valid())
    node, version = topology.nodes[0], str(topology.versions.talos)
    final = kubelet_config(KUBERNETES)
    state = with_configs(DeployedState(), {node.name: final})

    def pending(**read: Any) -> list[str]:
        return list(DesiredState(topology, state, {node.name: final}).pending_changes(node, NodeReport(**read)))

    assert pending() == pending(version=version) == pending(version=version, active="version: v1alpha1\n") == []
    assert pending(version=PREVIOUS_TALOS) == [f"install {version}"]
    assert pending(version=version, schematic="")[0].startswith("install schematic")
    assert pending(active=kubelet_config(PREVIOUS_KUBERNETES))[0].startswith("change Kubernetes")
    assert pending(active=kubelet_config(NEXT_KUBERNETES_PATCH)) == []
    assert pending(active=kubelet_config(kubernetes_release(-1, 2))) == []
    state = with_configs(state, {node.name: ""})
    assert pending() == []


def test_rotation_is_pending_before_an_update_begins_it() -> None:
    topology = load(valid() | {"secrets": {"rotations": {"talos": 1, "token": 1}}}).model_copy(update={"nodes": ()})
    desired = DesiredState(topology, DeployedState(started_rotations={"talos": 1}), {})
    observed = ClusterObservation({}, EtcdReport(EtcdCluster.of([]), {}, None), {})
    assert list(_pending_changes(desired, observed)) == [
        "complete the rotation of the Talos CA",
        "rotate the bootstrap token",
    ]


def test_kubernetes_upgrade_by_another_tool_names_the_version_to_set() -> None:
    topology, final = load(valid()), kubelet_config(PREVIOUS_KUBERNETES)
    reports = {node.name: NodeReport(active=kubelet_config(KUBERNETES)) for node in topology.nodes}
    observed = ClusterObservation(reports, EtcdReport(EtcdCluster.of([]), {}, None), {})
    (finding,) = _version_findings(DesiredState(topology, None, {topology.nodes[0].name: final}), observed)
    assert finding.endswith(f"set versions.kubernetes to {KUBERNETES}")


def test_date_in_the_past_is_reported_as_expired() -> None:
    now, day = datetime.now(UTC), timedelta(days=1)
    findings = _expiry_findings({"past": now - day, "soon": now + day})
    assert [finding.partition(" on ")[0] for finding in findings] == ["past expired", "soon expires"]
    etcd, aggregator = _expiry_findings({"etcdCA": now + day, "aggregatorCA": now + day})
    assert etcd.endswith("; replace it with `talos-stacks rotate-ca etcd`") and "rotate-ca" not in aggregator


def test_node_without_secure_boot_is_a_note_and_blocks_nothing() -> None:
    topology = load(valid())
    desired, name = DesiredState(topology, None, {}), topology.nodes[0].name
    reports = {node.name: NodeReport(version=str(topology.versions.talos)) for node in topology.nodes}
    on = ClusterObservation(reports, EtcdReport(EtcdCluster.of([]), {}, None), {})
    off = replace(
        on, inspections={name: Inspection({SECURE_BOOT.name: [replace(SECURE_BOOT_OFF, hint="mind the TPM")]}, {})}
    )
    status = Status.of("lab", desired, off)
    note, *other_notes = status.notes
    assert note == f"{name}: secureBoot: Talos reports that Secure Boot is off; mind the TPM"
    assert replace(status, notes=tuple(other_notes)) == Status.of("lab", desired, on)
    assert list(rollout_blockers(desired, off)) == list(rollout_blockers(desired, on))


@pytest.mark.parametrize(("hours", "is_overdue"), [(24, False), (12, False), (6, True)])
def test_certificate_of_a_node_is_mentioned_only_if_its_renewal_is_overdue(hours, is_overdue):
    report = NodeReport(version=TALOS, certificate_until=datetime.now(UTC) + timedelta(hours=hours))
    observed = ClusterObservation({"cp-01": report}, EtcdReport(EtcdCluster.of([]), {}, None), {})
    notes = list(_renewal_notes(observed))
    assert [note.partition(",")[0] for note in notes] == [
        "cp-01 has not renewed its Talos API certificate"
    ] * is_overdue


def test_node_that_answers_without_etcd_is_named_while_quorum_is_lost():
    views = [
        NodeView("cp1", "192.0.2.1", up=None, leaderless=True),
        NodeView("cp2", "192.0.2.2", up=False, problem="etcd is Preparing", hint="see its service"),
        NodeView("cp3", "192.0.2.3", up=None, problem="no connection", responds=False),
    ]
    lines = list(EtcdCluster.of(views).describe_missing_votes())
    assert lines == ["cp2 answers, but runs no etcd member: etcd is Preparing; see its service"]
    assert list(EtcdCluster.of(views[1:]).describe_missing_votes()) == [], "etcd may not be bootstrapped yet"


def stored_update(cluster_outputs, **secrets_outputs):
    resources = {tokens.CLUSTER: cluster_outputs, tokens.MACHINE_SECRETS: secrets_outputs}
    return StateIndex(
        {"urn": f"urn::project::{tokens.CLUSTER}${kind}::name", "type": kind, "outputs": outputs}
        for kind, outputs in resources.items()
    )


RELEASE, ENDED = {WRITTEN_BY: "0.16.0"}, {"kubeconfig": "", FINISHED: finished_output("a", ())}


@pytest.mark.parametrize(
    ("state", "is_unfinished"),
    [
        pytest.param(stored_update({}, **RELEASE), True, id="first update failed"),
        pytest.param(stored_update({"kubeconfig": ""}, **RELEASE), False, id="first update succeeded"),
        pytest.param(stored_update(ENDED, **RELEASE, **{BEGUN: begun_output("b", ())}), True, id="later one failed"),
        pytest.param(stored_update(ENDED, **RELEASE, **{BEGUN: begun_output("a", ())}), False, id="later one ended"),
    ],
)
def test_unfinished_update_is_a_finding_and_blocks_later_stacks(state, is_unfinished) -> None:
    topology = load(valid())
    reports = {node.name: NodeReport(version=TALOS) for node in topology.nodes}
    observed = ClusterObservation(reports, EtcdReport(EtcdCluster.of([]), {}, None), {})
    desired = DesiredState(topology, None, {}, resources=state)
    for lines in (Status.of("lab", desired, observed).findings, rollout_blockers(desired, observed)):
        assert any(line.startswith("the last update has not finished") for line in lines) is is_unfinished
    running = Status.of("lab", desired, observed, is_updating=lambda: True).findings
    assert ("an update is running; check again when it has finished" in running) is is_unfinished
