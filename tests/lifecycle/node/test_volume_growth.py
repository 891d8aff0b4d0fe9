"""What a node has to report before its volume counts as grown."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.resources_pb2 import DiscoveredVolumeSpec, VolumeStatusSpec
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.machine_change import VolumeGrowth
from talos_stacks.lifecycle.node.spec import Outage
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.machine import Disk

GIB = 1 << 30


def report_sizes(memory, volume=20, disk=20, phase="READY"):
    """Let w1 report EPHEMERAL and its disk with these sizes in GiB. Without a phase, it reports no volume."""
    status = VolumeStatusSpec(phase=phase or None, location="/dev/sda1", parent_location="/dev/sda", size=volume * GIB)
    memory["w1"].resources["VolumeStatuses"] = {"EPHEMERAL": status} if phase else {}
    memory["w1"].resources["DiscoveredVolumes"] = {"sda": DiscoveredVolumeSpec(dev_path="/dev/sda", size=disk * GIB)}


def growth(memory, timeout=1, **sizes):
    sizes = {name: size * GIB for name, size in (sizes or {"EPHEMERAL": 20}).items()}
    return VolumeGrowth(memory.task(Outage, "w1", timeout=timeout), sizes, memory.credentials, memory.report)


@pytest.mark.parametrize(
    ("state", "problem"),
    [
        ({"volume": 10, "disk": 10}, "the disk of volume EPHEMERAL still has 10 GiB; stop and start the machine"),
        ({"volume": 10}, "volume EPHEMERAL has 10 GiB, but its disk has room for 20 GiB"),
        ({"phase": "WAITING"}, "volume EPHEMERAL is not ready"),
        ({"phase": ""}, "volume EPHEMERAL is not ready"),
    ],
)
async def test_volume_that_is_not_known_to_fill_the_larger_disk_needs_a_reboot(memory, state, problem):
    report_sizes(memory, **state)
    assert await growth(memory).needs_reboot()
    with pytest.raises(OperationError, match=problem):
        await growth(memory).verify()


@pytest.mark.parametrize(("phase", "lines"), [("READY", 1), ("FAILED", 0)])
async def test_volume_that_has_grown_or_failed_needs_no_reboot(memory, phase, lines):
    report_sizes(memory, phase=phase)
    assert not await growth(memory).needs_reboot()
    await growth(memory).verify()
    assert sum("volume EPHEMERAL has 20 GiB of its disk's 20 GiB" in line for line in memory.lines) == lines


async def test_room_on_the_disk_is_not_awaited_before_the_reboot(memory):
    report_sizes(memory, volume=10)
    assert await growth(memory).needs_reboot()
    assert memory.clock.now == 0


async def test_failed_query_is_repeated(memory):
    report_sizes(memory)
    memory.fail("VolumeStatuses", RpcError(Code.INTERNAL), times=2)
    assert not await growth(memory).needs_reboot()


@pytest.mark.parametrize(
    ("state", "sizes"), [({"volume": 10, "disk": 10}, {}), ({"volume": 10}, {}), ({}, {"u-data": 200})]
)
async def test_wait_for_a_size_ends_long_before_the_timeout(memory, monkeypatch, state, sizes):
    monkeypatch.setattr("talos_stacks.lifecycle.node.machine_change._RESIZE_SECONDS", 1)
    report_sizes(memory, **state)
    with pytest.raises(OperationError, match="GiB"):
        await growth(memory, timeout=10, **sizes).verify()
    assert 1 <= memory.clock.now < 3


@pytest.mark.parametrize(
    ("disks", "missing"), [((50, 30), 0), ((50, 20), 30), ((40, 40), 50), ((50,), 30), ((30,), 50), ((), 50)]
)
async def test_each_data_disk_without_a_volume_has_to_show_its_size(memory, disks, missing):
    """The system disk is larger than each of them, and does not count."""
    memory["w1"].disks[1:] = [Disk(f"vd{index}", str(index), size=size * GIB) for index, size in enumerate(disks)]
    step = growth(memory, timeout=0.1, first=30, second=50)
    assert await step.needs_reboot() is bool(missing)
    if missing:
        with pytest.raises(OperationError, match=f"no data disk has grown to {missing} GiB"):
            await step.verify()


@pytest.mark.parametrize(("own_size", "is_taken"), [(20, True), (0, False)])
async def test_disk_of_a_volume_with_its_own_size_counts_for_no_other(memory, own_size, is_taken):
    report_sizes(memory)
    memory["w1"].disks[1].size = GIB
    assert await growth(memory, timeout=0.1, EPHEMERAL=own_size, data=50).needs_reboot() is is_taken
