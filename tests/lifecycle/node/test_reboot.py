"""A node reboots or shuts down once, whichever call or run is interrupted."""

import asyncio
import time
from functools import partial
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import ApplyMode, Code, NotReady, RebootMode, TalosError
from talos_stacks.clients.talos.errors import EndpointError
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.node.annotations import (
    CommandMarker,
    command_annotation,
    command_marker_in,
    recorded_disks_in,
)
from talos_stacks.lifecycle.node.machine_change import prepare_power_off
from talos_stacks.lifecycle.node.spec import Outage, PriorState
from tests.lifecycle.node.outages import outage_of, power_probe, refusal, run, stall_kubernetes, steps
from tests.memory_cluster.errors import HttpError, LostConnectionError, NotSentError, RpcError

DENIED = RpcError(Code.PERMISSION_DENIED)
NO_ENDPOINT = EndpointError("w1", "no endpoint responds")


def after_drain(memory, action, *arguments, **options):
    memory.after("evict", partial(action, *arguments, **options))


async def shut_down(memory, is_running=None):
    task, is_running = memory.task(Outage, "w1"), is_running or power_probe(memory, "w1")
    await prepare_power_off(task, memory.credentials, memory.report, shut_down=True, is_running=is_running)


@pytest.mark.parametrize(("power_cycle", "mode"), [(False, RebootMode.DEFAULT), (True, RebootMode.POWERCYCLE)])
async def test_config_is_staged_and_booted_with_the_stacks_reboot_mode(memory, power_cycle, mode):
    await run(memory, "config", "w1", power_cycle=power_cycle)
    assert [request.mode for request in memory.requests("ApplyConfiguration")] == [ApplyMode.STAGED.value]
    assert [request.mode for request in memory.requests("Reboot")] == [mode.value]
    assert memory["w1"].config == "# new"


async def test_earlier_reboot_does_not_count_for_a_new_config(memory):
    memory["w1"].go_down()
    await run(memory, "config", "w1")
    assert (memory["w1"].boots, memory["w1"].config) == (3, "# new")


@pytest.mark.parametrize(
    ("operation", "call"), [("config", "MachineStatuses"), ("config", "Reboot"), ("shutdown", "Shutdown")]
)
async def test_rejected_call_is_not_repeated(memory, operation, call):
    memory.fail(f"{call} w1", DENIED)
    with pytest.raises(TalosError):
        await run(memory, operation, "w1")
    assert len(memory.requests(f"{call} w1")) == 1
    assert memory.kubernetes.cordoned == []


@pytest.mark.parametrize(("operation", "call"), [("reboot", "Reboot w1"), ("config", "ApplyConfiguration w1")])
async def test_lost_request_is_repeated(memory, operation, call):
    memory.fail(call, LostConnectionError(), times=3)
    await run(memory, operation, "w1")
    assert memory.changes.count(call) == 1


async def test_network_that_drops_the_first_request_of_every_poll_does_not_stop_a_reboot(memory):
    memory.after("Read w1", partial(memory.fail, "Reboot", LostConnectionError(), times=1), skip=1, times=100)
    await run(memory, "reboot", "w1")
    assert memory["w1"].boots == 2


@pytest.mark.parametrize("has_booted", [False, True])
async def test_node_that_reboots_by_itself_gets_no_second_request(memory, has_booted):
    memory.after("annotate", memory["w1"].boot if has_booted else memory["w1"].go_down)
    await run(memory, "reboot", "w1")
    assert not memory.requests("Reboot")


async def test_node_that_does_not_come_back_stays_cordoned(memory):
    memory["w1"].boot_seconds = 10
    await refusal(memory, "reboot", "w1", drain_timeout=0)
    assert steps(memory) == ["cordon w1", "Reboot w1"]


async def test_interrupted_command_does_not_reboot_the_node_again(memory):
    first = asyncio.create_task(run(memory, "reboot", "w1"))
    memory.after("Reboot", first.cancel)
    await asyncio.wait([first])
    assert await run(memory, "reboot", "w1") == PriorState(was_ready=True, was_serving=True)
    assert steps(memory) == ["cordon w1", "evict app-w1", "Reboot w1"]
    assert "`reboot`" in memory.lines[-1]


@pytest.mark.parametrize(("command", "boot"), [("wipe", "earlier"), ("reboot", "w1-boot-1")])
async def test_marker_of_another_command_or_of_this_boot_spares_no_reboot(memory, command, boot):
    marker = CommandMarker(command, boot, time.time(), was_ready=True, was_serving=True)
    memory.kubernetes.annotations("w1").update(command_annotation(marker, ["disk"]))
    await run(memory, "reboot", "w1")
    assert memory["w1"].boots == 2
    assert recorded_disks_in(memory.kubernetes.annotations("w1")) == ["disk"]


async def test_command_is_recorded_although_the_first_read_of_the_node_failed(memory):
    memory.fail("get nodes/w1", HttpError(403), times=1)
    await run(memory, "reboot", "w1")
    assert command_marker_in(memory.kubernetes.annotations("w1")).boot == "w1-boot-1"


async def test_command_that_cannot_be_recorded_continues_with_a_warning(memory):
    memory.fail("annotate", HttpError(403))
    await run(memory, "reboot", "w1")
    assert memory["w1"].boots == 2
    assert len(memory.warnings) == 1


@pytest.mark.parametrize(("count", "name", "waits"), [(2, "cp1", True), (2, "w1", False), (3, "cp1", False)])
async def test_marker_is_awaited_only_if_the_nodes_own_reboot_stops_kubernetes(empty_memory, count, name, waits):
    memory = empty_memory.populate(control_planes=count)
    stall_kubernetes(memory)
    async with outage_of(memory, name, timeout=240) as outage:
        assert bool(await outage.read_marked_node()) is waits


@pytest.mark.parametrize("answer", [True, None])
async def test_shutdown_lasts_until_the_platform_reports_the_machine_as_off(memory, answer):
    async def is_running():
        return False if memory.clock.now > 2 else answer

    await shut_down(memory, is_running)
    assert memory.clock.now > 2
    assert [request.force for request in memory.requests("Shutdown")] == [True]


async def test_shutdown_fails_if_the_machine_keeps_running(memory):
    memory["w1"].stop_seconds = 60
    with pytest.raises(NotReady):
        await shut_down(memory)
    assert memory.kubernetes.cordoned == []


async def test_failed_endpoint_is_no_evidence_of_a_shutdown(memory):
    after_drain(memory, memory.fail, "MachineStatuses w1", NO_ENDPOINT)
    with pytest.raises(NotReady):
        await shut_down(memory)
    assert memory["w1"].stage is Stage.RUNNING


async def test_node_that_was_its_own_endpoint_counts_as_shut_down(memory):
    memory.after("Shutdown", partial(memory.fail, "MachineStatuses w1", NO_ENDPOINT))
    await shut_down(memory)
    assert memory.changes[-1] == "Shutdown w1"


async def test_shutdown_that_was_never_sent_is_not_reported_as_requested(memory):
    memory.fail("Shutdown", NotSentError())
    with pytest.raises(NotReady, match="the node to accept the shutdown"):
        await shut_down(memory)
    assert memory["w1"].is_on


async def test_running_worker_is_not_powered_off_while_its_node_cannot_be_read(memory):
    memory["w1"].is_reachable = False
    memory.fail("readyz", LostConnectionError())
    with pytest.raises(NotReady, match="a ready Kubernetes API server"):
        await shut_down(memory)
    assert memory.warnings == []


@pytest.mark.parametrize(("name", "seconds"), [("w1", 60), ("cp1", 25)])
async def test_silent_machine_is_drained_after_a_brief_outage_of_kubernetes(memory, name, seconds):
    memory.fail(f"Version {name}", LostConnectionError())
    memory.fail("readyz", LostConnectionError())
    memory.clock.later(seconds, memory.clear_hooks)
    await run(memory, "shutdown", name, timeout=120)
    assert f"cordon {name}" in memory.changes


async def test_silent_control_plane_may_be_changed_to_repair_kubernetes(memory):
    memory["cp1"].is_reachable = False
    memory.fail("readyz", LostConnectionError())
    assert await run(memory, "shutdown", "cp1") == PriorState()
    assert "changed without a drain" in memory.warnings[0]


async def test_machine_that_stops_during_its_drain_needs_no_shutdown(memory):
    after_drain(memory, memory["w1"].power_off)
    await shut_down(memory)
    assert memory.changes == ["cordon w1", "evict app-w1"]


async def test_marker_that_cannot_be_read_is_a_warning(memory):
    memory.fail("get nodes/w1", HttpError(403))
    async with outage_of(memory, "w1") as outage:
        assert await outage.read_marked_node() is None
    (warning,) = memory.warnings
    assert "an interrupted command starts over" in warning


@pytest.mark.parametrize("later", [LostConnectionError(), NotSentError()])
async def test_shutdown_whose_response_was_lost_may_have_been_requested(memory, later):
    memory.fail("Shutdown", later, skip=1)
    memory.fail("Shutdown", LostConnectionError(), times=1)
    with pytest.raises(NotReady, match="Talos was told to shut down and may be off"):
        await shut_down(memory)


@pytest.mark.parametrize("is_running", [None, AsyncMock(return_value=True), AsyncMock(return_value=None)])
async def test_machine_behind_failed_endpoints_is_not_changed_while_it_may_run(memory, is_running):
    memory.fail("Version w1", NO_ENDPOINT)
    memory.kubernetes.set_ready("w1", False)
    task = memory.task(Outage, "w1")
    with pytest.raises(NotReady, match="no endpoint responds"):
        await prepare_power_off(task, memory.credentials, memory.report, shut_down=True, is_running=is_running)
    assert (memory.changes, memory.warnings) == ([], [])


@pytest.mark.parametrize("evidence", ["off", "no Node", "Node not ready"])
async def test_silent_machine_that_runs_no_pods_is_changed_without_a_drain(memory, evidence):
    memory.fail("Version w1", NO_ENDPOINT if evidence == "off" else LostConnectionError())
    memory.kubernetes.set_ready("w1", evidence == "off")
    if evidence == "no Node":
        del memory.kubernetes.nodes["w1"]
    await shut_down(memory, AsyncMock(return_value=evidence != "off"))
    (warning,) = memory.warnings
    assert "changed without a drain" in warning and memory.changes == []
