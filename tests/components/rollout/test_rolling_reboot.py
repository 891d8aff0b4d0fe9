"""Which reboots of the command may skip the gates, and what the others wait for."""

from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.clients.talos.gen.resources_pb2 import TimeStatusSpec
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.rollout.reboot import RollingReboot
from tests.components.rollout.workload_updates import reboot, rolling_reboot
from tests.memory_cluster.errors import RpcError

pytestmark = pytest.mark.slow


def without_etcd(stack, **options):
    """Return the reboot of a cluster whose only control plane node waits to be bootstrapped."""
    memory = stack.deploy()
    stack.start_update()
    memory["cp1"].member = None
    memory.etcd.members.clear()
    return RollingReboot(stack.topology, stack.state.nodes, memory.credentials, memory.wait_options(), **options)


@pytest.mark.parametrize(("names", "options"), [(["cp1"], {}), (["cp1", "w1"], {"is_new_cluster": True})])
async def test_cluster_without_etcd_reboots_without_kubernetes(stack, names, options):
    rollout = without_etcd(stack, **options)
    await rollout.run(names, AsyncMock())
    assert sorted(stack.memory.changes) == [f"Reboot {name}" for name in names]
    assert sorted(rollout.rebooted) == names
    assert (stack.memory.requests("Kubeconfig"), stack.memory.warnings) == ([], [])


async def test_worker_of_a_cluster_that_has_lost_etcd_keeps_its_pods_running(stack):
    rollout = without_etcd(stack)
    with pytest.raises((NotReady, OperationError)):
        await rollout.run(["w1"], AsyncMock())
    assert (stack.memory.changes, rollout.rebooted) == ([], [])


async def test_running_update_also_stops_a_reboot_without_etcd(stack):
    with pytest.raises(OperationError, match="locked"):
        await without_etcd(stack).run(["cp1"], AsyncMock(side_effect=OperationError("locked")))
    assert stack.memory.changes == []


async def test_cluster_that_runs_although_the_state_has_no_bootstrap_is_drained(stack):
    memory = stack.deploy()
    stack.start_update()
    options = memory.wait_options()
    rollout = RollingReboot(stack.topology, stack.state.nodes, memory.credentials, options, is_new_cluster=True)
    await rollout.run(["w1"], AsyncMock())
    assert stack.steps == ["cordon w1", "Reboot w1", "uncordon w1"]


async def test_node_that_briefly_rejects_calls_at_its_turn_is_awaited(stack):
    memory = stack.deploy()
    stack.start_update()

    async def reject_calls():
        memory.fail("[A-Z]* w1", RpcError(Code.INTERNAL))
        memory.clock.later(1, memory.clear_hooks)

    await rolling_reboot(stack).run(["w1"], reject_calls)
    assert stack.steps == ["cordon w1", "Reboot w1", "uncordon w1"]


@pytest.mark.parametrize("setting", ["retire", "hold"])
async def test_control_plane_node_that_is_left_out_still_counts_for_quorum(stack, setting):
    memory = stack.deploy(control_planes=4)
    stack.node_settings = {"cp4": {setting: True}}
    stack.start_update()
    await reboot(stack, "cp1")
    assert memory["cp1"].boots == 2
    memory["cp4"].power_off()
    with pytest.raises((NotReady, OperationError), match="cp4"):
        await reboot(stack, "cp2")
    assert memory["cp2"].boots == 1


async def test_new_node_whose_etcd_waits_for_time_sync_can_be_rebooted(stack):
    rollout = without_etcd(stack, is_new_cluster=True)
    machine = stack.memory["cp1"]
    machine.services.update(etcd=("Waiting", False, "Waiting for time sync"), cri=("Running", True, ""))
    machine.resources["TimeStatuses"] = {"node": TimeStatusSpec(synced=False)}
    await rollout.run(["cp1"], AsyncMock())
    assert stack.memory.changes == ["Reboot cp1"]
