"""A VM of the fake Proxmox VE shows the disks, links and volumes that real Talos reported for the same VM in QEMU."""

import re
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict, ParseDict

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import Disk, is_physical, read_disks, read_links, read_volumes
from talos_stacks.lifecycle.inspection.disks import select_disks
from talos_stacks.machineconfig.disk_settings import slot_expression
from talos_stacks.simulator.fake_providers.proxmoxve.power import hardware
from tests.contract.recordings import load
from tests.simulator.machine.devices import configure, volume, volume_status
from tests.versions import CONTRACT_1_13

IMAGE = {"platform": "nocloud", "version": "v1.14.0", "schematic": ""}
BOOT_ORDER = re.compile(r"(virtio\d+/)?host\d+/target\d+:0:0/\d+")
"""The numbers in a bus path that depend on the order in which Linux finds the controllers."""


def comparable_disks(disks: list[dict[str, Any]]) -> dict[str, dict[str, Any]]:
    """Return the drives by bus path, without the names and numbers that can change at each boot."""
    result = {}
    for disk in disks:
        if disk.get("transport"):
            fields = {key: value for key, value in disk.items() if key not in ("dev_path", "pretty_size", "symlinks")}
            if disk.get("cdrom"):  # the lab reads no media
                del fields["io_size"], fields["sector_size"]
            else:
                fields["symlinks"] = [link for link in disk["symlinks"] if "/by-diskseq/" not in link]
            result[BOOT_ORDER.sub("N", fields.pop("bus_path"))] = fields
    return result


def comparable_volumes(report: dict[str, Any]) -> dict[str, tuple[str, str, str]]:
    """Return the phase, the filesystem and the disk's bus path of each user volume."""
    paths = {disk["dev_path"]: BOOT_ORDER.sub("N", disk["bus_path"]) for disk in report["disks"]}
    return {
        name: (status["phase"], status["filesystem"], paths[status["parent_location"]])
        for name, status in report["volumes"].items()
        if name.startswith("u-")
    }


async def read_report(client: Client) -> dict[str, Any]:
    """Return the machine's answers in the format of the recording."""

    def fields(spec):
        return MessageToDict(spec, preserving_proto_field_name=True)

    return {
        "disks": [fields(disk) for disk in await read_disks(client)],
        "links": {name: fields(link) for name, link in (await read_links(client)).items() if is_physical(link)},
        "volumes": {name: fields(status) for name, status in (await read_volumes(client)).items()},
    }


@pytest.mark.parametrize("controller", ["virtio-scsi-single", "virtio-scsi-pci"])
async def test_vm_reports_as_recorded(lab, controller):
    lab.use(CONTRACT_1_13)
    recorded = load(f"v1.14/proxmox/{controller}")
    description = hardware("uuid", recorded["vm"], IMAGE)
    del description["name"], description["address"]
    machine = await lab.in_maintenance("a", 11, **description)
    data = volume("data", slot_expression(1), "2GB")
    logs = volume("logs", slot_expression(12), "3GB", filesystem={"type": "ext4"})
    await configure(lab, machine, data, logs)
    await volume_status(machine, "u-logs")
    async with Client(machine.hardware.address, lab.credentials()) as client:
        simulated = await read_report(client)
    own_disks = [disk for disk in recorded["disks"] if "wwid" not in disk]  # the lab has no CSI driver
    assert comparable_disks(simulated["disks"]) == comparable_disks(own_disks)
    assert simulated["links"] == recorded["links"]
    assert comparable_volumes(simulated) == comparable_volumes(recorded)


@pytest.mark.parametrize(
    ("slot", "paths"), [(1, ["/dev/sde"]), (2, []), (3, []), (4, ["/dev/sdc"]), (12, ["/dev/sdb"])]
)
def test_hardware_check_selects_the_recorded_disks_as_talos_did(slot, paths):
    """Slot 2 is empty, and slot 3 has a disk of the CSI driver."""
    disks = [ParseDict(disk, Disk()) for disk in load("v1.14/proxmox/virtio-scsi-pci")["disks"]]
    assert [disk.dev_path for disk in select_disks(slot_expression(slot), disks, "/dev/sda")] == paths
