"""A machine is reset without precautions only if the cluster is being destroyed, or has certainly never existed."""

import asyncio

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.errors import EndpointError
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import ANSWERING_NODES, DESTROY, WITHOUT_ETCD
from talos_stacks.lifecycle.health.polling import NODE_PROBE
from talos_stacks.lifecycle.node.annotations import CORDON
from tests.lifecycle.node_removal.in_memory import assert_rejected, remove
from tests.memory_cluster.errors import RpcError


@pytest.fixture
def destroyed(memory, monkeypatch):
    monkeypatch.setenv(DESTROY, "1")
    return memory


@pytest.fixture
def unbootstrapped(empty_memory):
    memory = empty_memory.populate(2, 1)
    memory.etcd.members.clear()
    memory["cp1"].member = memory["cp2"].member = None
    return memory


async def test_destroy_resets_all_machines_together(destroyed):
    times = []
    destroyed["w1"].boot_seconds = 0  # No poll finds this machine off.
    destroyed.after("Reset", lambda: times.append(destroyed.clock.now), times=2)
    await asyncio.gather(remove(destroyed, "cp1"), remove(destroyed, "w1"))
    assert sorted(destroyed.changes) == ["Reset cp1", "Reset w1"]
    assert times == [0, 0]
    assert not any(request.graceful for request in destroyed.requests("Reset"))
    assert "next: reset" in str(destroyed.lines) and "drain" not in str(destroyed.lines)


async def test_destroy_leaves_another_machine_alone_with_a_warning(destroyed):
    destroyed["w1"].hostname = "db7"
    await remove(destroyed, "w1")
    assert destroyed.changes == []
    assert "db7" in destroyed.warnings[0]


async def test_destroy_needs_neither_the_endpoints_nor_kubernetes(destroyed):
    destroyed.fail("MachineStatuses w1", EndpointError("w1", "no route"))
    await remove(destroyed, "w1")
    assert set(map(str, destroyed.calls)) == {"MachineStatuses w1"}


async def test_destroy_fails_if_a_machine_that_has_answered_goes_silent(destroyed, monkeypatch):
    monkeypatch.setenv(ANSWERING_NODES, "cp1 w1")
    destroyed["w1"].is_reachable = destroyed["w2"].is_reachable = False
    await assert_rejected(destroyed, "w1", "secrets were kept")
    await remove(destroyed, "w2")
    destroyed["cp1"].boot_seconds = 1000  # It has lost its address with its config.
    await remove(destroyed, "cp1")
    assert destroyed.changes == ["Reset cp1"]


async def test_failed_destroy_leaves_kubernetes_alone(destroyed):
    destroyed.kubernetes.cordon("w1", CORDON)
    destroyed.fail("VolumeStatuses", RpcError(Code.INTERNAL, "the cause"))
    await assert_rejected(destroyed, "w1", "the cause")


async def test_destroy_fails_if_the_reset_never_starts(destroyed):
    destroyed.handlers["Reset"] = lambda *_: None
    with pytest.raises(OperationError):
        await remove(destroyed, "w1", timeout=1)
    assert destroyed.changes == ["Reset w1"]


@pytest.mark.parametrize(("reboot", "call"), [(True, "Reboot w1"), (False, "Shutdown w1")])
async def test_machine_that_is_not_installed_loses_its_config_by_going_down(destroyed, reboot, call):
    machine = destroyed["w1"]
    machine.config = f"{machine.active_config}\n---\napiVersion: v1alpha1\nkind: UnattendedInstallConfig\n"
    machine.resources["VolumeStatuses"] = {}
    destroyed.after(call, machine.enter_maintenance)
    await remove(destroyed, "w1", reboot=reboot)
    assert destroyed.changes == [call]


async def test_node_stays_while_a_silent_control_plane_may_have_etcd(unbootstrapped, monkeypatch):
    unbootstrapped["cp2"].power_off()
    await assert_rejected(unbootstrapped, "w1", "cp2 .*up --refresh")
    monkeypatch.setenv(WITHOUT_ETCD, "cp2")
    await remove(unbootstrapped, "w1")
    assert unbootstrapped.changes == ["Reset w1"]


async def test_booting_control_plane_is_waited_for(unbootstrapped):
    unbootstrapped["cp2"].power_off()
    unbootstrapped.clock.later(NODE_PROBE.timeout + 1, unbootstrapped["cp2"].boot)
    await remove(unbootstrapped, "w1")
    assert unbootstrapped.changes == ["Reset w1"]


async def test_control_plane_that_alone_has_etcd_is_not_reset(unbootstrapped):
    unbootstrapped["cp1"].join_etcd()
    await assert_rejected(unbootstrapped, "cp1", "cp2")


async def test_kubeadm_cluster_exists_although_its_etcd_does_not_answer(empty_memory):
    memory = empty_memory.populate(0, 1)
    memory.add("old", "controlplane", has_talos=False)
    memory.fail("Etcd* old", RpcError(Code.INTERNAL))
    await remove(memory, "w1")
    assert memory.changes == ["cordon w1", "evict app-w1", "Reset w1", "delete nodes/w1"]
