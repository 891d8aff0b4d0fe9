"""Migrate a running kubeadm cluster to Talos, without data loss and with almost no downtime."""

import json
from functools import partial

import pytest

from talos_stacks.simulator import control
from tests.e2e.support.continuity_monitor import monitor_continuity
from tests.e2e.support.killing import kill_and_recover, kill_when, read_progress, recover
from tests.e2e.support.kubeadm import (
    MAX_API_GAP,
    admin_kubeconfig,
    assert_migrated,
    assert_nothing_lost,
    etcd_inventory,
    kubeadm_finish,
    migrate,
    migrate_until_blocked_drain,
    operator,
)
from tests.e2e.support.kubernetes_api import node_leftovers, secrets_in
from tests.e2e.support.leaks import ProcessWatcher
from tests.e2e.support.pod_monitor import monitor_pods
from tests.e2e.support.probing import monitor_readyz
from tests.e2e.support.rehearsal import Json, Rehearsal, example_topology
from tests.versions import INSTALLED_KUBERNETES
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.xdist_group("kubernetes")]


def assert_cleanup_succeeds(rehearsal: Rehearsal) -> None:
    """Turn on encryption at rest in one update, then rotate the token and remove kubeadm's leftovers."""
    (rehearsal.project / "patches/controlplane/70-takeover-overlap.yaml.j2").unlink()
    rehearsal.topology["rollout"]["acceptUnreadableSecrets"] = True
    del rehearsal.topology["apiServer"]["encryption"]
    rehearsal.save()
    rehearsal.up()
    output = kubeadm_finish(rehearsal, has_leftovers=True)
    assert "only kubeadm needs ConfigMap kube-public/cluster-info" in output and "kubeadm:node-proxier" not in output
    assert "new nodes still join with kubeadm's bootstrap token" in output
    assert "`talos-stacks pulumi config rm bootstrapToken --stack lab`" in output
    rehearsal.pulumi("config", "rm", "bootstrapToken")
    assert "nothing else is left of kubeadm" in kubeadm_finish(rehearsal, "--yes")
    assert etcd_inventory(rehearsal, rehearsal.node("cp-2")["address"])["unencrypted"] == []
    del rehearsal.topology["rollout"]["acceptUnreadableSecrets"]
    rehearsal.topology["secrets"]["rotations"] = {"token": 1}
    rehearsal.save()
    assert rehearsal.steps() == {} and rehearsal.journal("violation") == []


def with_secret(migration: Rehearsal, _: Json) -> None:
    """The stack has a Secret, in a namespace that the kubeadm cluster lacks."""
    migration.topology["manifests"] = {"folders": ["own"]}
    secret = "{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: keys}, stringData: {a: b}}"
    waiver = {"check": "secret-in-clear", "reason": "the test needs a literal"}
    migration.topology.setdefault("waivers", []).append(waiver)
    migration.patch("manifests/own/key.yaml", secret)
    migration.patch("manifests/own/namespace.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: keys}}")


@pytest.mark.parametrize("migration", [with_secret], indirect=True)
@pytest.mark.exhaustive
@pytest.mark.timeout(3600)
def test_migration_survives_a_kill_and_a_blocked_drain(migration: Rehearsal) -> None:
    kubeconfig, before = admin_kubeconfig(migration), etcd_inventory(migration, "10.5.0.11")
    with (
        migration.monitor(monitor_continuity, kubeconfig) as continuity,
        migration.monitor(monitor_readyz, kubeconfig) as probes,
        migration.monitor(monitor_pods, kubeconfig) as pods,
        operator(migration) as powered_off,
        ProcessWatcher() as processes,
    ):
        # At this point the first old machine is off, but its etcd member has not been removed.
        kill_and_recover(migration, "power-off")
        assert migration.call(secrets_in, kubeconfig, "keys")["key"]["data"] == {"a": "b"}
        assert "violate the pod's disruption budget" in migrate_until_blocked_drain(migration, "old-1")
        assert powered_off[:2] == ["master-1", "master-2"] and "old-1" not in powered_off
        migrate(migration)
    print("continuity:", continuity, "probes:", probes)  # noqa: T201 - verification.md cites these
    assert continuity["wrong"] == continuity["failed"] == probes["failed"] == []
    assert probes["interruptions"] <= 2 * 3, "only requests in flight on a stopping control plane may fail"
    assert probes["longest_gap"] < MAX_API_GAP
    order = [*powered_off[:2], *sorted(powered_off[2:4]), *powered_off[4:]]
    assert order == ["master-1", "master-2", "old-1", "old-2", "master-3"]
    assert pods["minimum"] >= 1
    assert_migrated(migration, before, processes.exposed())
    assert_cleanup_succeeds(migration)


def on_openstack(migration: Rehearsal, _: Json) -> None:
    """All machines are OpenStack servers. A control plane keeps its name and address, and a worker its port too.

    The nodes start on Talos 1.14, whose API servers can read encrypted Secrets before they write them.
    """
    migration.topology = topology = example_topology("takeover")
    topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    topology["nodes"][0] |= {"name": "master-1", "address": "10.30.0.11"}


@pytest.mark.exhaustive
@pytest.mark.parametrize("migration", [on_openstack], indirect=True)
def test_server_whose_address_is_reused_stops_only_after_clean_preflight(migration: Rehearsal) -> None:
    kubeadm = migration.topology["kubeadm"]
    (first, second, *_), waivers = kubeadm["nodes"], kubeadm["waivers"]
    before = etcd_inventory(migration, second["address"])
    kubeadm["waivers"] = [waiver for waiver in waivers if waiver["check"] != "clock"]
    migration.save()
    migration.fault("kubeadm-master-1", "token-expired")
    output = migration.up(fails=True)
    assert "2 errors; nothing was changed" in output and "[clock]" in output and "[bootstrap-token]" in output
    assert migration.journal("power-off") == migration.journal("etcd-left") == []
    migration.clear("kubeadm-master-1", "token-expired")
    kubeadm["waivers"] = waivers
    migration.save()
    with operator(migration) as powered_off:
        migrate(migration)
    assert_nothing_lost(migration, before, first["address"])
    assert migration.steps() == {}
    assert powered_off == [] and len(migration.journal("server-stopped")) == 5, "the provider must stop every server"
    detached = [entry["port"] for entry in migration.journal("port-detached")]
    assert len(detached) == 3, "master-1, node-1 and node-2 hand over their addresses"
    assert migration.node("takeover-worker-01")["port"] in detached
    resources = json.loads((migration.run.folder / "openstack.json").read_text())["things"].values()
    pool_members = sorted(resource["member"][1] for resource in resources if resource["kind"] == "member")
    assert pool_members == ["10.30.0.11", "10.30.0.32", "10.30.0.33"]


def kill_at_next_step(rehearsal: Rehearsal) -> bool:
    """Kill the update when the state's resources change or a machine powers off. Return False if it finishes."""
    recorded, power_offs = read_progress(rehearsal).recorded, len(rehearsal.journal("power-off"))
    progress = kill_when(rehearsal, lambda now: now.recorded != recorded or now.events.count("power-off") > power_offs)
    return progress is not None


@pytest.mark.search
@pytest.mark.timeout(3600)
def test_migration_killed_after_every_step_converges(migration: Rehearsal) -> None:
    before = etcd_inventory(migration, "10.5.0.11")
    with operator(migration):
        while kill_at_next_step(migration):
            recover(migration)
    assert_migrated(migration, before)


def has_rejoined(rehearsal: Rehearsal, name: str) -> bool:
    """Return whether a machine has a Node and, if it is a control plane, a healthy etcd member."""
    machine = rehearsal.machines()[name]
    return machine["joined"] and (machine["etcd"] is None or machine["etcd"]["healthy"])


def with_reused_addresses(migration: Rehearsal, _: Json) -> None:
    """The first node of each role gets a new address. The others reuse the old ones, and one reuses the name too."""
    migration.node("cp-2").update(name="master-2", address="10.5.0.12")
    migration.node("cp-3")["address"], migration.node("worker-2")["address"] = "10.5.0.13", "10.5.0.22"
    del migration.topology["rollout"]["workersAtOnce"]
    migration.topology["kubeadm"]["upTo"] = "worker-2"


def roll_back(migration: Rehearsal, node: str, old_machine: str) -> None:
    """Undo one step as the guide describes. The old machine rejoins first, unless the node has its address."""
    migration.topology["kubeadm"]["upTo"] = node
    migration.save()
    old_addresses = {old["address"] for old in migration.topology["kubeadm"]["nodes"]}
    is_address_reused = migration.node(node)["address"] in old_addresses
    if is_address_reused:
        migration.cli("reset", node, "--yes")
    control.join(old_machine, at=migration.run.socket)
    eventually(partial(has_rejoined, migration, old_machine), within=120, what=f"the return of {old_machine}")
    if not is_address_reused:
        migration.cli("reset", node, "--yes")


@pytest.mark.exhaustive
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("migration", [with_reused_addresses], indirect=True)
def test_rollback_works_while_a_kubeadm_control_plane_remains(migration: Rehearsal) -> None:
    """All steps are undone in reverse order. Then the same stack completes the migration."""
    before = etcd_inventory(migration, "10.5.0.13")
    with operator(migration):
        migrate(migration)
    roll_back(migration, "worker-2", "old-2")
    roll_back(migration, "worker-1", "old-1")
    roll_back(migration, "master-2", "kubeadm-master-2")
    roll_back(migration, "cp-1", "master-1")
    leftovers = migration.call(node_leftovers, admin_kubeconfig(migration))
    assert leftovers == {name: [] for name in ("master-1", "master-2", "master-3", "old-1", "old-2")}
    assert_nothing_lost(migration, before, "10.5.0.11")
    del migration.topology["kubeadm"]["upTo"]
    migration.save()
    since = len(migration.journal())
    output = migration.up(fails=True)
    assert "master-1 (10.5.0.11) is a kubeadm node again, but the state records it as migrated" in output
    assert migration.machines_with("etcd-member-added", since) == []
    with operator(migration) as powered_off:
        migrate(migration, "--refresh")
    assert powered_off == ["master-1", "master-2", "old-1", "old-2", "master-3"]
    assert_migrated(migration, before)
