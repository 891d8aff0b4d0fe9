"""Faults that block a migration from kubeadm, and the migration of an old cluster behind keepalived."""

import re

import pytest

from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.simulator.machine.pki import CertificateAuthority
from tests.e2e.support.etcd_api import kubeadm_identity, remove_member
from tests.e2e.support.kubeadm import (
    MAX_API_GAP,
    admin_kubeconfig,
    assert_migrated,
    assert_nothing_lost,
    etcd_inventory,
    migrate,
    operator,
)
from tests.e2e.support.kubernetes_api import node_leftovers, wait_for_missed_heartbeats
from tests.e2e.support.probing import monitor_readyz
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.migration.kubeadm.real import OTHERS, certificates

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.xdist_group("kubernetes")]


def without_localhost_sans(migration: Rehearsal, configuration: Json) -> None:
    """The API server certificates lack localhost, as by kubeadm's default. The second node reuses name and address."""
    del configuration["apiServer"]
    migration.topology["versions"]["kubernetes"] = "v1.32.9"  # The lab lacks it, which must not fail the preflight.
    migration.node("cp-2").update(name="master-2", address="10.5.0.12")


def add_localhost_sans(migration: Rehearsal, old_node: Json) -> None:
    """Reissue the certificate of an API server, which reloads it without a restart."""
    pki = migration.run.folder / "machines/kubeadm" / old_node["name"] / "etc/kubernetes/pki"
    authority = CertificateAuthority((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
    hosts = ["kubernetes.default.svc", old_node["address"], "10.5.0.5", "localhost", "127.0.0.1"]
    pair = authority.issue("kube-apiserver", [SERVER_AUTH], hosts=hosts)
    (pki / "apiserver.key").write_bytes(pair.key)
    (pki / "apiserver.crt").write_bytes(pair.crt)


def set_up_to(migration: Rehearsal, node: str, *, timeout: int = 300) -> None:
    migration.topology["kubeadm"]["upTo"], migration.topology["rollout"]["timeout"] = node, timeout
    migration.save()


def expect_timeout(migration: Rehearsal, node: str, pattern: str) -> str:
    """Migrate up to a node with a short timeout, and return the output once it matches ``pattern``.

    On a busy host an earlier wait can time out first, so the timeout grows with each attempt.
    """
    for timeout in (10, 30, 90):
        set_up_to(migration, node, timeout=timeout)
        output = migration.up(fails=True)
        if re.search(pattern, output.partition("Diagnostics:")[2]):
            set_up_to(migration, node)
            return output
    pytest.fail(output)


def assert_reverted_step_leaves_nothing(migration: Rehearsal) -> None:
    """Nobody powers master-2 off, and `upTo` is set back."""
    expect_timeout(migration, "master-2", "to be powered off")
    set_up_to(migration, "cp-1")
    assert "master-2: its removal is unfinished, so it is cordoned" in migration.cli_result("status").stdout
    assert "put 10.5.0.12 back" in migration.up()
    assert migration.call(node_leftovers, admin_kubeconfig(migration))["master-2"] == []


@pytest.mark.parametrize("migration", [without_localhost_sans], indirect=True)
def test_each_fault_stops_the_migration_until_it_is_fixed(migration: Rehearsal) -> None:
    """The faults: a dead control plane, certificates without localhost, an expired token, and a stuck learner."""
    before = etcd_inventory(migration, "10.5.0.13")
    migration.power("master-1", "off")
    migration.fault("master-3", "token-expired")
    output = expect_timeout(migration, "cp-1", "master-1 is not up: no connection to etcd")
    (member,) = {*re.findall(r"`etcdctl member remove (\w+)`", output)}
    migration.call(remove_member, kubeadm_identity(migration.run.folder), "10.5.0.13", member)

    output = migration.up(fails=True)
    assert "nothing was changed" in output and "[api-certificate]" in output and "[bootstrap-token]" in output, output
    assert migration.journal("etcd-member-added") == []
    migration.topology["kubeadm"]["waivers"].append({"check": "nodes", "object": "master-1", "reason": "it is dead"})
    migration.clear("master-3", "token-expired")
    for old_node in migration.topology["kubeadm"]["nodes"][1:3]:
        add_localhost_sans(migration, old_node)
    # The preflight checks the certificate of master-1 too, until its Node is marked as unknown.
    migration.call(wait_for_missed_heartbeats, admin_kubeconfig(migration), "master-1")

    migration.fault("cp-1", "etcd-behind")
    expect_timeout(migration, "cp-1", "is still a learner|still lists cp-1 as a learner")
    migration.clear("cp-1", "etcd-behind")
    assert_reverted_step_leaves_nothing(migration)

    set_up_to(migration, "master-2")
    with operator(migration) as powered_off:
        migrate(migration)
    assert powered_off == ["master-2"] and migration.steps() == {}
    assert "/registry/minions/master-1" not in etcd_inventory(migration, "10.5.0.12")["keys"]
    assert_nothing_lost(migration, before, "10.5.0.12")


def test_token_that_expires_midway_blocks_the_next_node(migration: Rehearsal) -> None:
    before = etcd_inventory(migration, "10.5.0.11")
    with operator(migration):
        set_up_to(migration, "cp-1")
        migrate(migration)
        migration.fault("master-2", "token-expired")
        set_up_to(migration, "cp-2")
        assert "[bootstrap-token]" in migration.up(fails=True)
        migration.clear("master-2", "token-expired")
        set_up_to(migration, "cp-3")
        migrate(migration)
    assert_migrated(migration, before)


def old_cluster_with_keepalived(migration: Rehearsal, configuration: Json) -> None:
    """The CAs come from the oldest pinned kubeadm release, etcd is 3.5, and keepalived holds the endpoint."""
    configuration["certificatesDir"] = str(certificates(OTHERS[0], migration.project.parent))
    configuration["etcd"] = {"local": {"imageTag": "3.5.27-0"}}
    migration.topology["network"]["vip"] = "10.5.0.5"
    migration.topology["apiServer"]["loadBalancers"] = []
    migration.topology["kubeadm"]["upTo"] = "worker-2"
    migration.topology["kubeadm"]["waivers"].append({"check": "etcd-v2-data", "reason": "a new etcd has none"})


@pytest.mark.parametrize("migration", [old_cluster_with_keepalived], indirect=True)
def test_keepalived_holds_vip_until_last_kubeadm_control_plane_leaves(migration: Rehearsal) -> None:
    before = etcd_inventory(migration, "10.5.0.11")
    with migration.monitor(monitor_readyz, admin_kubeconfig(migration)) as probes, operator(migration):
        migrate(migration)
        assert {name[:6] for name in migration.machines_with("vip-taken")} == {"master"}
        del migration.topology["kubeadm"]["upTo"]
        migration.save()
        migrate(migration)
    print("VIP:", probes)  # noqa: T201 - verification.md cites these
    assert probes["longest_gap"] < MAX_API_GAP
    assert migration.machines_with("vip-taken")[-1].startswith("cp-")
    assert_migrated(migration, before)
