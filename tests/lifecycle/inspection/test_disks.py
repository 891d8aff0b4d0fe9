"""Each selector must match one suitable disk, and each volume must fit."""

from dataclasses import replace

import pytest

from talos_stacks.clients.talos.gen.resources_pb2 import DiscoveredVolumeSpec as Content
from talos_stacks.clients.talos.hardware import Disk
from talos_stacks.lifecycle.inspection.disks import disk_faults, used_disk_faults
from tests.documents import document
from tests.lifecycle.inspection.support import BY_PATH, GIB, SCSI, config, hardware, problems
from tests.simulator.machine.devices import volume

NVME = 'disk.serial == "NVME1"'
SYSTEM = {"disk": "/dev/vda"}


def assert_fault(faults, expected):
    found = problems(faults)
    assert len(found) == bool(expected) and expected in "".join(found), found


@pytest.mark.parametrize(
    ("install", "expected"),
    [
        ({"disk": BY_PATH}, ""),
        ({"disk": "/dev/nope", "diskSelector": {"busPath": SCSI}}, ""),
        ({"diskSelector": {"size": ">= 13GB"}}, ""),
        ({"diskSelector": {"serial": "SYS*"}}, ""),
        ({"disk": "/dev/disk/by-id/nope"}, "installDisk: /dev/disk/by-id/nope matches no writable disk"),
        ({"disk": "/dev/sr0"}, "no writable disk"),
        ({"disk": "/dev/loop1"}, "no writable disk"),
        ({"diskSelector": {"busPath": f"{SCSI}/"}}, "no writable disk"),
        ({"diskSelector": {"serial": "SYS1", "type": "nvme"}}, "no writable disk"),
        ({"diskSelector": {"type": "hdd"}}, "matches 2 disks: /dev/sda, /dev/vda"),
        ({"diskSelector": {"type": "nvme"}}, "volume EPHEMERAL: needs 2.0 GiB, but /dev/nvme0n1 has 1.8 GiB free"),
    ],
)
def test_install_disk(install, expected):
    assert_fault(disk_faults(config(install=install), hardware(), is_new=True), expected)


def test_install_disk_of_a_document_is_checked_until_talos_is_installed():
    wrong = config(document("UnattendedInstallConfig", provisioning={"diskSelector": {"match": 'disk.serial == "X"'}}))
    assert_fault(disk_faults(wrong, hardware(), is_new=False), "no writable disk")
    assert_fault(disk_faults(wrong, hardware("/dev/vda"), is_new=False), "")
    assert_fault(disk_faults(wrong, replace(hardware(), disks=()), is_new=True), "")


@pytest.mark.parametrize(
    ("members", "installed_on", "expected"),
    [(["vda", "sda"], "", "/dev/vda is in use by /dev/md127"), (["sda"], "", ""), (["vda"], "/dev/md127", "")],
)
def test_install_disk_must_not_belong_to_an_active_array(members, installed_on, expected):
    machine = hardware(installed_on)
    array = Disk(dev_path="/dev/md127", size=GIB, secondary_disks=members)
    assert_fault(used_disk_faults(config(install=SYSTEM), replace(machine, disks=(*machine.disks, array))), expected)


def test_installation_on_another_disk_is_rejected_at_the_join():
    faults = disk_faults(config(install=SYSTEM), hardware("/dev/sda"), is_new=True)
    assert_fault(faults, "matches /dev/vda, but Talos is installed on /dev/sda")


def partition(label, size=3 * GIB, disk="/dev/nvme0n1"):
    return Content(dev_path=f"{disk}1", parent_dev_path=disk, partition_label=label, size=size)


@pytest.mark.parametrize(
    ("volumes", "contents", "expected"),
    [
        ([volume("a", NVME)], [], ""),
        ([volume("a", "!system_disk", "10GiB")], [], ""),
        ([volume("a", "disk.rotational")], [], ""),
        ([volume("a", NVME, "2GiB")], [partition("u-a")], ""),
        ([volume("a", NVME), volume("b", NVME, "1GiB", "1GiB")], [], ""),
        ([], [partition("old", 12 * GIB, "/dev/vda"), Content(dev_path="/dev/vda", name="ext4")], ""),
        ([volume("a", NVME, "100GiB")], [], "volume u-a: needs 100.0 GiB, but /dev/nvme0n1 has 4.0 GiB free"),
        ([volume("a", NVME, "2GiB"), volume("b", NVME, "1GiB", "3GiB")], [], "u-a: needs 2.0 GiB"),
        ([volume("a", NVME, "2GiB"), volume("b", NVME, "1GiB", "30%")], [], ""),
        ([volume("a", NVME, "4GiB")], [], "needs 4.0 GiB"),
        ([volume("a", NVME, "2GiB")], [partition("other")], "has 1.0 GiB free"),
        ([volume("a", NVME)], [Content(dev_path="/dev/nvme0n1", name="xfs")], "is formatted as xfs"),
        ([volume("a", NVME), volume("b", NVME)], [], "volume u-b: needs 1.0 GiB"),
        ([volume("a", 'disk.serial == "SYS1" && !system_disk')], [], "no writable disk"),
        ([volume("a", "!system_disk")], [], "matches 2 disks: /dev/nvme0n1, /dev/sda"),
    ],
)
def test_volumes(volumes, contents, expected):
    assert_fault(disk_faults(config(*volumes, install=SYSTEM), hardware(contents=contents), is_new=True), expected)


def test_full_system_disk_is_never_to_be_wiped():
    installed = hardware("/dev/vda", [partition("EPHEMERAL", 12 * GIB, "/dev/vda")])
    (fault,) = disk_faults(config(volume("a", "system_disk", "5GiB"), install=SYSTEM), installed, is_new=False)
    assert "`talos-stacks replace NODE`, which erases /var" in fault.hint and "wipe" not in fault.hint


def test_selector_that_cannot_be_evaluated_is_only_a_warning():
    (fault,) = disk_faults(config(volume("a", "int(disk.serial) == 5"), install=SYSTEM), hardware(), is_new=True)
    assert not fault.blocks and "cannot be evaluated" in fault.problem
