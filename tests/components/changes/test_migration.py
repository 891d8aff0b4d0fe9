"""The errors and notes during a kubeadm migration."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.migration import (
    check_control_plane_first,
    check_versions,
    describe_point_of_no_return,
)
from talos_stacks.components.changes.network import check_addresses
from talos_stacks.components.changes.operations import ClusterUrns, irreversible_steps, pending_operations
from talos_stacks.components.changes.quorum import missing_voters, rebootable_members

from talos_stacks.machineconfig import NodeFacts, make_plan
from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from tests.components.changes.small_stacks import assert_reports
from tests.components.changes.support import PLATFORM, ROOT, errors, notes, unchanged
from tests.topology import stacks
from tests.topology.stacks import valid
from tests.versions import DEFAULT, KUBERNETES, NEXT_KUBERNETES_PATCH

CONTROL_PLANES = {"master-1", "master-2", "master-3"}
KUBEADM_NODES = (*CONTROL_PLANES, "node-1.example.net")
TALOS_NODES = ("cp-1", "cp-2", "cp-3", "worker-1")
VIP = "192.168.1.120"
VERSIONS = {**DEFAULT, "talos": str(MIGRATION_TALOS), "contract": str(MIGRATION_TALOS.contract)}
NEXT_TALOS = str(replace(MIGRATION_TALOS, patch=MIGRATION_TALOS.patch + 1))


def migration(*joined: str, removed=(), reset=(), up_to=None, versions=None, vip=None) -> StackChange:
    """Return a migration in which some nodes have joined, were removed, or were found reset by a refresh."""

    def edit(cluster):
        cluster["kubeadm"].update({"upTo": up_to} if up_to else {})
        cluster["versions"].update(VERSIONS | (versions or {}))
        if vip:
            del cluster["endpoint"]
            cluster["network"]["vip"] = vip

    state = DeployedState(
        nodes={name: AppliedConfig(f"urn::{name}", "", "machine:\n    type: worker\n") for name in joined},
        releases={name: InstalledTalos(str(MIGRATION_TALOS), "") for name in joined},
        kubernetes={name: {"kubelet": f"ghcr.io/siderolabs/kubelet:{KUBERNETES}"} for name in joined},
        removed_kubeadm_nodes=set(removed),
        reset_nodes=set(reset),
    )
    return StackChange(state, make_plan(valid("kubeadm", edit), patches=ROOT / "patches"), PLATFORM)


def test_notes_give_the_order_and_the_point_of_no_return():
    assert notes(migration()) == [
        "cp-1 joins, then master-1 (192.168.1.11) is removed",
        "cp-2 joins, then master-2 (192.168.1.12) is removed",
        "node-1.example.net (192.168.1.21) is removed, then worker-1 joins at its address",
        "cp-3 joins, then master-3 (192.168.1.13) is removed",
        "the first node is migrated only after a clean preflight: run `talos-stacks kubeadm preflight` to see its"
        " findings now, and list those that you accept under kubeadm.waivers",
        "each kubeadm node is drained before it is removed; the update then asks you to power it off, and waits up to"
        " 600 s for that",
        "you can revert to kubeadm until master-3 is removed, but not afterwards"
        " (docs/how-to/migrate-from-kubeadm.md#go-back)",
    ]


@pytest.mark.parametrize("has_another", [False, True])
def test_worker_cannot_join_before_any_talos_control_plane(has_another):
    def edit(cluster):
        gone = {"master-2", "master-3", "cp-3"} if has_another else {"master-2", "master-3", "cp-2", "cp-3"}
        cluster["kubeadm"]["nodes"] = [node for node in cluster["kubeadm"]["nodes"] if node["name"] not in gone]
        cluster["nodes"] = [node for node in cluster["nodes"] if node["name"] not in gone]
        for node in cluster["nodes"]:
            if node.get("replaces") in gone:
                del node["replaces"]

    plan = make_plan(valid("kubeadm", edit), patches=ROOT / "patches")
    found = errors(StackChange(DeployedState(), plan, PLATFORM))
    assert ["worker-1 would join first" in error for error in found] == ([] if has_another else [True])


@pytest.mark.parametrize("has_pool", [False, True])
def test_stopping_a_server_behind_an_unnamed_load_balancer_is_rejected(has_pool):
    cluster = stacks.cluster(ROOT / "Pulumi.takeover.yaml")
    del cluster["kubeadm"]["nodes"][1]["server"]
    if not has_pool:
        del cluster["platform"]["loadBalancerPool"]
    state = DeployedState(removed_kubeadm_nodes={"master-1"})
    found = errors(StackChange(state, make_plan(cluster, patches=ROOT / "patches"), PLATFORM))
    found = [error for error in found if error.endswith("[unmanaged-endpoint]")]
    assert ["stops master-3 without" in error for error in found] == ([] if has_pool else [True])


def test_migrated_nodes_get_no_note():
    assert notes(migration("cp-1", removed=["master-1"], up_to="cp-1")) == []
    assert notes(migration(*TALOS_NODES, removed=KUBEADM_NODES)) == []


def test_reverted_nodes_can_migrate_again_one_by_one():
    change = migration("cp-1", "cp-2", reset=["cp-1", "cp-2"], up_to="cp-1")
    assert errors(change) == [] and notes(change)[0] == "cp-1 joins, then master-1 (192.168.1.11) is removed"


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        (
            {"up_to": "cp-1"},
            "kubeadm.upTo: cp-1 comes before cp-2, which has already joined; set it to cp-2 or a later node; if you"
            " reverted nodes to kubeadm, run `up --refresh`;"
            " going back needs `talos-stacks reset cp-2` first, with upTo at that node"
            " (docs/how-to/migrate-from-kubeadm.md#go-back)",
        ),
        (
            {"versions": {"talos": NEXT_TALOS}},
            f"versions.talos: {NEXT_TALOS} is not the version on the migrated nodes ({MIGRATION_TALOS}); restore"
            " it until the migration is complete",
        ),
        (
            {"versions": {"kubernetes": NEXT_KUBERNETES_PATCH}},
            f"versions.kubernetes: {NEXT_KUBERNETES_PATCH} is not the version on the migrated nodes ({KUBERNETES});"
            " restore it until the migration is complete",
        ),
    ],
)
def test_earlier_up_to_and_upgrades_are_rejected(settings, error):
    assert errors(migration("cp-1", "cp-2", removed=["master-1"], **settings)) == [error]


def test_vip_requires_a_separate_update_for_the_last_control_plane():
    assert errors(migration("cp-1", vip=VIP)) == [
        "network.vip: 192.168.1.120 belongs to keepalived or kube-vip while kubeadm control planes run,"
        " and cp-2 and worker-1 must join first; set `upTo: worker-1` under kubeadm, run `up`,"
        " then remove that key"
    ]
    assert errors(migration("cp-1", up_to="worker-1", vip=VIP)) == []
    assert errors(migration("cp-1", "cp-2", "worker-1", vip=VIP)) == []


@pytest.mark.parametrize(("up_to", "has_vip"), [("worker-1", False), ("cp-3", True)])
def test_nodes_get_the_vip_with_the_last_control_plane(up_to, has_vip):
    topology = migration(up_to=up_to, vip=VIP).topology
    assert [NodeFacts(topology, node).vip is not None for node in topology.controlplanes[:2]] == [has_vip] * 2


def test_upgrades_are_allowed_after_the_last_removal():
    assert errors(migration(*TALOS_NODES, removed=KUBEADM_NODES, versions={"talos": NEXT_TALOS})) == []


def test_kubeadm_section_is_required_while_its_control_planes_remain():
    plan = make_plan(valid("single-node", unchanged), patches=ROOT / "patches")

    def errors_after(removed):
        return errors(
            StackChange(
                DeployedState(kubeadm_control_planes=CONTROL_PLANES, removed_kubeadm_nodes=removed), plan, PLATFORM
            )
        )

    assert errors_after({"master-1"}) == [
        "kubeadm: is missing, but master-2 and master-3 are still voting etcd members; restore the section until its"
        " last control plane is removed"
    ]
    assert errors_after(CONTROL_PLANES) == []


def test_firewall_admits_the_kubeadm_etcd_members():
    topology = migration(up_to="cp-1").topology
    (etcd,) = [rule for rule in Ingress(topology, topology.controlplanes[0]).openings if rule.name == "etcd"]
    assert {str(subnet) for subnet in etcd.subnets} >= {f"192.168.1.{host}/32" for host in (11, 12, 13)}


def without_nodes(*gone: str, **state) -> StackChange:
    """Return a migration without some of its kubeadm and Talos nodes."""

    def edit(cluster):
        cluster["kubeadm"]["nodes"] = [node for node in cluster["kubeadm"]["nodes"] if node["name"] not in gone]
        cluster["nodes"] = [node for node in cluster["nodes"] if node["name"] not in gone]
        for node in cluster["nodes"]:
            if node.get("replaces") in gone:
                del node["replaces"]

    return StackChange(DeployedState(**state), make_plan(valid("kubeadm", edit), patches=ROOT / "patches"), PLATFORM)


def configs(*names: str) -> dict[str, AppliedConfig]:
    return {name: AppliedConfig(f"urn::{name}", "", "") for name in names}


@pytest.mark.parametrize(
    ("joined", "removed", "is_migrating"),
    [
        (TALOS_NODES, CONTROL_PLANES, False),
        (TALOS_NODES, {"master-1", "master-2"}, True),
        (("cp-1", "cp-2", "cp-3"), CONTROL_PLANES, True),
    ],
    ids=["complete", "one has yet to leave", "one has yet to join"],
)
def test_migration_is_an_operation_until_its_nodes_have_joined_and_left(joined, removed, is_migrating):
    change = without_nodes("node-1.example.net", nodes=configs(*joined), removed_kubeadm_nodes=removed)
    (operation,) = pending_operations(change, ClusterUrns("urn", StateIndex(), "bare-metal"), ())
    assert (operation.description == "the migration from kubeadm") is is_migrating
    assert irreversible_steps(change, ()) == ["migration"] * is_migrating


@pytest.mark.parametrize(("joined", "error"), [("cp-1", ""), ("worker-1", "worker-1 would join first")])
def test_worker_may_come_first_once_a_talos_control_plane_runs(joined, error):
    change = without_nodes("master-2", "master-3", "cp-2", "cp-3", nodes=configs(joined))
    assert_reports(check_control_plane_first(change), error)


def test_kubeadm_members_keep_the_quorum_of_two_talos_control_planes():
    change = migration("cp-1", up_to="cp-2")
    topology, state = change.topology, replace(change.state, is_bootstrapped=True)
    assert len(topology.controlplanes) == 2
    assert rebootable_members(topology, state) == missing_voters(topology, state) == []


def test_node_does_not_move_during_a_migration():
    change = migration("cp-1")
    state = replace(change.state, is_bootstrapped=True, memberships={"cp-1"}, member_addresses={"cp-1": "192.168.1.99"})
    assert_reports(check_addresses(replace(change, state=state)), "cannot share an update with a kubeadm migration")


def test_release_without_a_version_is_no_upgrade():
    change = migration("cp-1")
    change.state.releases["cp-1"] = InstalledTalos("", "")
    assert_reports(check_versions(change))


def test_node_that_replaces_none_has_no_note_and_no_point_of_no_return():
    assert notes(without_nodes("master-3"))[0] == "cp-1 joins, then master-1 (192.168.1.11) is removed"
    assert not any(
        "cp-3" in note or "worker-1" in note for note in notes(without_nodes("master-3", "node-1.example.net"))
    )
    assert_reports(describe_point_of_no_return(migration(up_to="worker-1")))
