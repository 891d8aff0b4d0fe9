"""Advice that wipes a disk is followed on a simulated machine in maintenance mode."""

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import read_hardware
from talos_stacks.lifecycle.inspection.disks import disk_faults
from talos_stacks.simulator.machine.hardware import Disk
from tests.documents import document
from tests.lifecycle.inspection.support import GIB, config
from tests.simulator.machine.devices import volume
from tests.simulator.machine.lab import until

DISKS = tuple(Disk(f"/dev/sd{letter}", size=20 * GIB, serial=letter.upper()) for letter in "abc")
SECOND = 'disk.serial == "B"'
WHOLE_DISK = document("UserVolumeConfig", name="a", volumeType="disk", provisioning={"diskSelector": {"match": SECOND}})


async def faults(machine, configuration):
    async with Client(machine.hardware.address, None) as client:
        return list(disk_faults(configuration, await read_hardware(client), is_new=True))


@pytest.mark.parametrize(
    ("volumes", "hint"),
    [([], "or wipe it"), ([volume("a", SECOND, "10GiB")], "wipe this one"), ([WHOLE_DISK], "wipe a data disk")],
    ids=["installation", "full", "partitioned"],
)
async def test_wiping_the_named_disk_ends_the_fault(lab, volumes, hint):
    machine = await lab.in_maintenance("w1", 21, disks=DISKS)
    kept = machine.partitions.add("/dev/sdc", "u-kept", GIB)
    if volumes:
        machine.partitions.add("/dev/sdb", "u-old", 15 * GIB)
    else:
        machine.partitions.make_system_disk("/dev/sdb")
    configuration = config(*volumes, install={"disk": "/dev/sda"})
    (fault,) = await faults(machine, configuration)
    assert hint in fault.hint and "/dev/sdb" in fault.problem
    async with Client(machine.hardware.address, None) as client:
        await client.wipe_disk("/dev/sdb")
    if "boot the machine again" in fault.hint:
        await machine.power_off()
        await machine.power_on()
        await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance mode")
    assert await faults(machine, configuration) == []
    assert list(machine.partitions) == [kept]
