"""No step erases a node that runs an untested Talos version, whatever the stack file says."""

from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.update import untested as program

from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import DESTROY
from talos_stacks.engine.destroy import resets
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.node.rejoin import rejoin
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.wipe import Wipe, plan_wipe, wipe
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, NEXT_TALOS
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.state.deployed import InstalledTalos
from talos_stacks.topology import TopologyError, load
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.lifecycle.node_removal.in_memory import remove
from tests.topology.stacks import valid
from tests.versions import KUBERNETES

TESTED, UNTESTED = f"{NEWEST_TALOS}.0", f"{NEXT_TALOS}.0"


async def restore_etcd(memory):
    async with memory.client_pool() as client_pool:
        observations = await etcd.observe_cluster(client_pool, memory.control_planes, ())
    await restore.wipe_etcd(observations, memory.credentials, wait_options=memory.wait_options())


STEPS = {
    "restore": restore_etcd,
    "rejoin": lambda memory: rejoin(memory.task(Outage, "cp3"), memory.credentials, memory.report),
    "wipe": lambda memory: wipe(memory.task(Wipe, "cp3", disks=("/dev/sdb",)), memory.credentials, memory.report),
    "removal": lambda memory: remove(memory, "cp3"),
}


@pytest.mark.parametrize("step", STEPS.values(), ids=STEPS)
async def test_step_changes_nothing_until_the_node_runs_a_tested_version(memory, step):
    memory["cp3"].version = UNTESTED
    with pytest.raises(OperationError, match=rf"(?s)nothing was erased.*cp3 \S+: runs Talos {UNTESTED}.*go back"):
        await step(memory)
    assert memory.changes == []
    memory["cp3"].version = TESTED
    await step(memory)
    assert "Reset cp3" in memory.changes


async def test_destroy_does_not_reset_the_node(memory, monkeypatch):
    monkeypatch.setenv(DESTROY, "memory")
    memory["w1"].version = UNTESTED
    with pytest.raises(OperationError, match="nothing was erased"):
        await remove(memory, "w1")
    assert memory.changes == []


async def test_upgrade_after_the_confirmation_stops_a_wipe(memory):
    arguments = memory.task(Wipe, "w1", disks=("/dev/sdb",)), memory.credentials, memory.report
    plan = await plan_wipe(*arguments)
    memory["w1"].version = UNTESTED
    with pytest.raises(OperationError, match="nothing was erased"):
        await wipe(*arguments, plan)
    assert memory.changes == []


async def test_restore_erases_no_member_if_it_would_wait_for_an_empty_node_with_that_version(memory):
    memory["cp3"].version, memory["cp3"].member = UNTESTED, None
    with pytest.raises(OperationError, match="nothing was erased"):
        await restore_etcd(memory)
    assert memory.changes == []


async def test_dead_node_is_removed_from_a_cluster_with_that_version(memory):
    for machine in memory.machines.values():
        machine.version = UNTESTED
    memory["cp3"].power_off()
    await remove(memory, "cp3")
    assert memory.etcd.names == ["cp1", "cp2"]


@pytest.fixture
def state(memory, monkeypatch):
    monkeypatch.setattr(program, "admin_candidates", lambda _: [memory.credentials])
    monkeypatch.setattr(resets.checks, "stored_credentials", lambda _: [memory.credentials])
    return SimpleNamespace(
        releases=dict.fromkeys(memory.machines, InstalledTalos(TESTED, "")),
        memberships=set(memory.machines),
        locations={name: machine.address for name, machine in memory.machines.items()},
        talos_cas=["a CA"],
    )


async def test_update_replaces_only_a_dead_node_with_that_version(memory, state):
    talos = Version(1, NEXT_TALOS.minor, 0)
    topology = SimpleNamespace(nodes=memory.workers, retiring=(), talos_of=lambda _: talos)
    with pytest.raises(pulumi.RunError, match=rf"w1 \S+: is to be installed again with Talos {UNTESTED}"):
        await program.reject_untested_erasures(topology, state, ["w1"])
    memory["w1"].power_off()
    await program.reject_untested_erasures(topology, state, ["w1"])


async def test_update_retires_the_node_only_after_its_rollback(memory, state):
    state.releases["w1"], memory["w1"].version = InstalledTalos(UNTESTED, ""), UNTESTED
    topology = SimpleNamespace(nodes=(), retiring=[memory["w1"].ref])
    with pytest.raises(pulumi.RunError, match="runs Talos"):
        await program.reject_untested_erasures(topology, state, [])
    memory["w1"].version = TESTED
    await program.reject_untested_erasures(topology, state, [])


def test_destroy_is_rejected_before_it_resets_any_other_node(memory, state, monkeypatch):
    monkeypatch.setattr(resets.checks, "require_reachable_nodes", lambda *_: list(memory.machines))
    memory["w2"].version = UNTESTED
    with pytest.raises(resets.PulumiError, match=r"w2 \S+: runs Talos"):
        resets.require_resets(None, None, None, state, pytest.fail)


async def test_kubeadm_machine_stays_while_a_talos_control_plane_runs_that_version(empty_memory):
    migration = Migration(empty_memory)
    empty_memory["cp1"].version = UNTESTED
    with pytest.raises(OperationError, match=r"cp1 \S+: runs Talos"):
        await migration.remove("old1")
    assert empty_memory.changes == []


def test_stack_file_of_a_migration_cannot_have_that_version():
    cluster = valid("kubeadm")
    cluster["versions"] |= {"talos": UNTESTED, "kubernetes": KUBERNETES, "allowUntested": True}
    with pytest.raises(TopologyError, match="no kubeadm machine is given up"):
        load(cluster)
