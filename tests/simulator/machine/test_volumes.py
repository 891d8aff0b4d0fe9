"""Volumes: where Talos creates them, why they fail, and what outlasts a boot."""

import pytest
from grpclib import GRPCError

from talos_stacks.clients.talos.gen.machine_pb2 import ResetRequest
from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec as Status
from talos_stacks.simulator.machine.hardware import GIB, Disk
from tests.documents import document
from tests.simulator.machine.devices import ENCRYPTION, configure, get, restart, volume, volume_status
from tests.simulator.machine.lab import Lab, until

pytestmark = pytest.mark.slow

DISKS = [{}, {"name": "/dev/sdb", "serial": "D", "size": 10 * GIB}]
DATA = "disk.serial == 'D'"


def wipe(disk: str, mode: int = ResetRequest.USER_DISKS) -> ResetRequest:
    return ResetRequest(reboot=True, mode=mode, user_disks_to_wipe=[disk])


async def test_changed_volume_fails_at_the_next_boot_until_its_disk_is_wiped(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    await configure(lab, machine, volume("x", DATA, encryption=ENCRYPTION))
    await volume_status(machine, "u-x")
    await configure(lab, machine, volume("x", DATA), document("UserVolumeConfig", name="y", volumeType="directory"))
    await volume_status(machine, "u-y")
    assert (await volume_status(machine, "u-x")).encryption_provider == Status.LUKS2
    await restart(lab, machine)
    assert (await volume_status(machine, "u-x")).error_message == "filesystem type mismatch: luks != xfs"

    for request, error in (
        (wipe("/dev/sda"), "is the system disk"),
        (wipe("/dev/loop0"), "is readonly"),
        (wipe("/dev/sdb", ResetRequest.SYSTEM_DISK), "SYSTEM_DISK doesn't support"),
    ):
        with pytest.raises(GRPCError, match=error):
            await lab.call(machine, "Reset", request)
    await restart(lab, machine, "Reset", wipe("/dev/sdb"))
    assert (await volume_status(machine, "u-x")).phase == Status.READY
    found = await get(lab, machine, "DiscoveredVolumes.block")
    assert (found["sdb"]["name"], found["sdb1"]["name"], found["sdb1"]["partition_label"]) == ("gpt", "xfs", "u-x")


async def test_failed_volume_holds_up_later_ones_and_is_retried(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    lab.faults.set("a", "volume-fails")
    await configure(lab, machine, volume("rest", DATA), volume("small", DATA, max_size="2GiB"), volume("z", "false"))
    assert (await volume_status(machine, "u-small")).phase == Status.FAILED
    assert (await volume_status(machine, "u-rest")).phase == Status.WAITING
    lab.faults.clear("a")
    await until(lambda: len(lab.events("volume-failed")) == 2, "the retry")
    statuses = await get(lab, machine, "VolumeStatuses.block")
    assert [round(statuses[name]["size"] / GIB) for name in ("u-small", "u-rest")] == [2, 8]
    assert statuses["u-z"] == {"phase": "failed", "errorMessage": "no disks matched selector for volume"}


async def test_hot_plugged_disk_takes_a_volume_that_grows_with_it(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, platform="nocloud", disks=[{}, {"name": "/dev/sdb", "serial": "old"}])
    provisioning = {"diskSelector": {"match": DATA}, "minSize": "1GiB", "grow": True}
    await configure(lab, machine, document("UserVolumeConfig", name="x", provisioning=provisioning))
    assert (await volume_status(machine, "u-x")).phase == Status.FAILED
    machine.set_disks([Disk(), Disk("/dev/sdb", 10 * GIB, serial="D"), Disk("/dev/sdc", serial="old")])
    await until(lambda: machine.session.volumes.statuses["u-x"].phase == Status.READY, "the volume")
    machine.set_disks([Disk(), Disk("/dev/sdb", 20 * GIB, serial="D")])
    assert [disk.name for disk in machine.hardware.disks] == ["/dev/sda", "/dev/sdc"]
    assert round((await volume_status(machine, "u-x")).size / GIB) == 20
