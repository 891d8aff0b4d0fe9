"""A wipe erases only the planned disks, verifies that, and returns the node once it is healthy."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.models import WipeMode
from talos_stacks.core.errors import OperationError
from talos_stacks.core.progress import EventKind
from talos_stacks.lifecycle.node.annotations import COMMAND, UNVERIFIED
from talos_stacks.lifecycle.node.wipe import Wipe, plan_wipe, wipe
from tests.lifecycle.node.data_disks import contents, swap_names, with_second_disk
from tests.memory_cluster.errors import HttpError, LostConnectionError, RpcError

WIPED = {"DATA": "", "KEEP": "xfs"}


@pytest.fixture(autouse=True)
def machine(memory):
    return with_second_disk(memory["w1"])


def arguments(memory, disk="/dev/sdb", node="w1"):
    return memory.task(Wipe, node, disks=(disk,)), memory.credentials, memory.report


def after_reboot(memory, action):
    """Call ``action()`` just before the wipe is verified."""
    memory.after("Reset", lambda: memory.before("Disks", action))


@pytest.mark.parametrize("loses_response", [False, True])
async def test_only_the_named_disk_is_wiped_on_a_drained_node(memory, machine, loses_response):
    memory.fail("Reset", LostConnectionError(), times=loses_response, takes_effect=True)
    await wipe(*arguments(memory))
    steps = [change for change in memory.changes if change != "annotate w1"]
    assert (steps, contents(machine)) == (["cordon w1", "evict app-w1", "Reset w1", "uncordon w1"], WIPED)
    (request,) = memory.requests("Reset")
    assert (request.mode, request.graceful) == (WipeMode.USER_DISKS.value, False)
    assert not memory.kubernetes.annotations("w1") and not memory.warnings and not memory.reported(EventKind.NOTICE)


async def test_control_plane_that_etcd_needs_is_not_wiped(memory):
    memory["cp2"].power_off()
    with pytest.raises(OperationError, match="cp2"):
        await wipe(*arguments(memory, node="cp1"))
    assert set(memory.changes) <= {"annotate cp1"}


async def test_plan_and_wipe_wait_for_a_reboot_that_has_begun(memory, machine):
    machine.go_down(effect=lambda: swap_names(machine))
    plan = await plan_wipe(*arguments(memory, "DATA"))
    assert ([disk.device_name for disk in plan.disks], memory.changes) == (["/dev/sdc"], [])
    machine.go_down(effect=lambda: machine.disks.pop(1))
    with pytest.raises(OperationError, match="DATA"):
        await wipe(*arguments(memory), plan)
    assert set(memory.changes) <= {"annotate w1"} and not memory.kubernetes.annotations("w1")


async def test_disk_that_is_renamed_during_the_drain_is_followed(memory, machine):
    memory.after("evict", lambda: swap_names(machine))
    await wipe(*arguments(memory))
    (notice,) = memory.reported(EventKind.NOTICE)
    assert contents(machine) == WIPED and "/dev/sdc" in notice


async def test_disk_that_gets_other_data_during_the_drain_is_not_wiped(memory, machine):
    memory.after("evict", lambda: setattr(machine.disks[1], "filesystem", "ext4"))
    with pytest.raises(OperationError, match="ext4"):
        await wipe(*arguments(memory))
    assert (memory.requests("Reset"), memory.kubernetes.cordoned) == ([], [])


async def test_one_of_two_equal_disks_is_not_reported_under_the_others_name(memory, machine):
    machine.disks[2].serial = "DATA"
    machine.disks[2].filesystem = "ext4"
    await wipe(*arguments(memory, "/dev/sdc"))
    assert [disk.filesystem for disk in machine.disks[1:]] == ["xfs", ""] and not memory.reported(EventKind.NOTICE)


async def test_without_a_node_only_a_serial_is_accepted(memory):
    del memory.kubernetes.nodes["w1"]
    with pytest.raises(OperationError, match="DATA"):
        await plan_wipe(*arguments(memory))
    assert (await plan_wipe(*arguments(memory, "DATA"))).disks and memory.changes == []


async def test_wipe_that_cannot_be_recorded_needs_a_serial_and_warns(memory, machine):
    def reject_marker():
        memory.fail("annotate", HttpError(403), times=1)

    memory.after("cordon", reject_marker, times=2)
    with pytest.raises(OperationError, match="DATA"):
        await wipe(*arguments(memory))
    assert (memory.requests("Reset"), memory.kubernetes.cordoned) == ([], [])
    await wipe(*arguments(memory, "DATA"))
    assert (contents(machine), len(memory.warnings)) == (WIPED, 1)


@pytest.mark.parametrize("was_serving", [True, False])
async def test_marker_that_stays_on_a_serving_node_is_a_warning(memory, was_serving):
    memory.kubernetes.set_ready("w1", was_serving)
    memory.after("Reset", lambda: memory.fail("annotate", HttpError(403)))
    memory.after("Reset", memory.lines.clear)
    await wipe(*arguments(memory))
    assert COMMAND in memory.kubernetes.annotations("w1") and len(memory.warnings) == was_serving


async def test_reboot_without_a_wipe_fails_at_once_and_a_repetition_wipes(memory, machine):
    machine.aborted_resets = 1
    after_reboot(memory, memory.calls.clear)
    with pytest.raises(OperationError, match="xfs"):
        await wipe(*arguments(memory))
    assert memory.kubernetes.cordoned == [] and len(memory.requests("DiscoveredVolumes")) <= 2
    await wipe(*arguments(memory))
    assert contents(machine) == WIPED


async def test_disk_that_is_gone_after_the_reboot_is_a_failure(memory, machine):
    after_reboot(memory, lambda: machine.disks.pop(1))
    with pytest.raises(OperationError, match="DATA"):
        await wipe(*arguments(memory))
    assert memory.kubernetes.cordoned == []


async def test_disk_that_talos_reads_late_is_awaited(memory, machine):
    memory.after("Reset", lambda: memory.fail("Disks", RpcError(Code.INTERNAL), times=1))
    after_reboot(memory, lambda: machine.resources.update(DiscoveredVolumes={}))
    after_reboot(memory, lambda: memory.clock.later(2, machine.resources.clear))
    await wipe(*arguments(memory))
    assert contents(machine) == WIPED and not machine.resources


@pytest.mark.parametrize(("node", "service"), [("w1", "kubelet"), ("cp3", "etcd")])
async def test_node_that_returns_unhealthy_stays_cordoned_until_a_repetition(memory, node, service):
    after_reboot(memory, lambda: memory[node].services.update({service: ("Failed", False, "")}))
    with pytest.raises(OperationError, match=service):
        await wipe(*arguments(memory, node=node))
    assert memory.kubernetes.cordoned == [node] and UNVERIFIED in memory.kubernetes.annotations(node)
    memory[node].services.clear()
    await wipe(*arguments(memory, node=node))
    assert (memory.kubernetes.cordoned, len(memory.requests("Reset"))) == ([], 1)


async def test_repetition_fails_too_while_the_node_cannot_be_uncordoned(memory):
    memory.fail("uncordon", HttpError(403))
    for _ in range(2):
        with pytest.raises(OperationError):
            await wipe(*arguments(memory))
    assert (memory.kubernetes.cordoned, len(memory.requests("Reset"))) == (["w1"], 1)


async def test_node_that_returns_without_its_lease_stays_cordoned(memory, monkeypatch):
    def stop_renewals():
        memory.kubernetes.renew_lease = lambda _: None
        del memory.kubernetes.objects["leases"]["w1"]

    monkeypatch.setattr("talos_stacks.lifecycle.health.lease.DEFAULT_DURATION", 2)
    memory.after("Reset", stop_renewals)
    with pytest.raises(OperationError, match="has not renewed its Lease"):
        await wipe(*arguments(memory))
    assert memory.kubernetes.cordoned == ["w1"] and UNVERIFIED in memory.kubernetes.annotations("w1")


async def test_renewal_at_the_boot_ends_the_wait_for_the_lease(memory):
    after_reboot(memory, lambda: setattr(memory.kubernetes, "renew_lease", lambda _: None))
    await wipe(*arguments(memory))
    assert memory.kubernetes.cordoned == []


@pytest.mark.parametrize("fault", ["gone", "unread"])
async def test_late_disk_is_not_awaited_for_the_whole_timeout(memory, machine, monkeypatch, fault):
    monkeypatch.setattr("talos_stacks.lifecycle.node.wipe._LATE_DISK", 2)
    faults = {"gone": lambda: machine.disks.pop(1), "unread": lambda: machine.resources.update(DiscoveredVolumes={})}
    after_reboot(memory, faults[fault])
    with pytest.raises(OperationError, match="the disks to be empty"):
        await wipe(memory.task(Wipe, "w1", disks=("DATA",), timeout=20), memory.credentials, memory.report)
    assert 2 < memory.clock.now < 10
