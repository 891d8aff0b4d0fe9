"""The selector of a Proxmox VE volume matches the disk in its slot, and no other."""

import pytest

from talos_stacks.machineconfig.disk_settings import slot_expression
from talos_stacks.machineconfig.impact import effects
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.simulator.fake_providers.proxmoxve.power import describe_disks
from talos_stacks.simulator.machine.hardware import Disk

BY_SERIAL = 'disk.serial == "data" && !system_disk'
IN_SLOT_1 = "/pci0000:00/0000:00:05.0/virtio2/host2/target2:0:0/2:0:0:1"


@pytest.mark.parametrize(
    ("controller", "matches"),
    [("virtio-scsi-single", ["scsi1"]), ("virtio-scsi-pci", ["scsi1"]), ("pvscsi", []), ("lsi", [])],
)
def test_selector_matches_only_its_slot(controller: str, matches: list[str]) -> None:
    interfaces = ("scsi0", "scsi1", "scsi8", "scsi11", "scsi21", "sata1", "virtio1")
    attached = [{"interface": interface, "serial": "data"} for interface in interfaces]
    disks = [Disk(**description) for description in describe_disks(attached, controller)]
    assert [disk.slot for disk in disks if disk.matches(slot_expression(1))] == matches


@pytest.mark.parametrize(
    "disk",
    [
        pytest.param(Disk(bus_path="/platform/host3/session1/target3:0:0/3:0:0:1", transport="iscsi"), id="longhorn"),
        pytest.param(Disk(bus_path=IN_SLOT_1, wwid="naa.5056432d49443031"), id="proxmox-csi"),
        pytest.param(Disk(bus_path="/pci0000:00/usb2/2-1/host6/target6:0:0/6:0:0:1", transport="usb"), id="usb"),
    ],
)
def test_selector_ignores_other_disks_with_the_same_lun(disk: Disk) -> None:
    assert not disk.matches(slot_expression(1))


def test_selector_ignores_the_system_disk() -> None:
    disk = Disk(bus_path=IN_SLOT_1)
    assert disk.matches(slot_expression(1))
    assert not disk.matches(slot_expression(1), is_system=True)


@pytest.mark.parametrize(
    ("old", "new", "impact"),
    [
        (BY_SERIAL, slot_expression(1), Impact.LIVE),
        (slot_expression(2), slot_expression(1), Impact.REINSTALL),
        (BY_SERIAL, BY_SERIAL.replace("data", "other"), Impact.REINSTALL),
    ],
)
def test_only_the_repair_of_a_selector_needs_no_wipe(old: str, new: str, impact: Impact) -> None:
    def documents(match: str) -> dict:
        return {"UserVolumeConfig/data": {"provisioning": {"diskSelector": {"match": match}, "grow": True}}}

    assert [effect.impact for effect in effects(documents(old), documents(new), 13)] == [impact]
