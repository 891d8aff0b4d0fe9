"""The disks of the recording maintenance-iso, two ports, and configs for them."""

import json

from talos_stacks.clients.talos.hardware import Disk, Hardware, Link
from talos_stacks.machinery import parse_configuration

GIB = 1 << 30
SCSI = "/pci0000:00/0000:00:06.0/virtio3/host0/target0:0:0/0:0:0:0"
BY_PATH = "/dev/disk/by-path/pci-0000:00:05.0"
_VIRTIO = {"transport": "virtio", "rotational": True, "sector_size": 512}
DISKS = (
    Disk(dev_path="/dev/loop1", size=114724864, bus_path="/virtual", readonly=True),
    Disk(dev_path="/dev/nvme0n1", size=4 * GIB, serial="NVME1", transport="nvme", sector_size=512),
    Disk(dev_path="/dev/sda", size=14 * GIB, wwid="naa.5000c500aabb0001", bus_path=SCSI, **_VIRTIO),
    Disk(dev_path="/dev/sr0", size=166051840, model="QEMU CD-ROM", cdrom=True, **_VIRTIO),
    Disk(dev_path="/dev/vda", size=12 * GIB, serial="SYS1", symlinks=[BY_PATH], **_VIRTIO),
)


def ports(**fields):
    return {
        f"eno{number}": Link(
            index=number,
            type=1,
            mtu=1500,
            bus_path=f"0000:18:00.{number}",
            driver="ice",
            alt_names=[f"enp24s0f{number}"],
            hardware_addr=bytes([2, 0, 0, 0, 0, number]),
            **fields,
        )
        for number in (1, 2)
    }


def hardware(system_disk="", contents=()):
    return Hardware(DISKS, system_disk, contents, ports())


def config(*documents, **machine):
    main = json.dumps({"version": "v1alpha1", "machine": {"type": "worker", **machine}})
    return parse_configuration("\n---\n".join((main, *documents)))


def interfaces(*devices):
    return config(network={"interfaces": devices})


def problems(faults):
    return [f"{fault.subject}: {fault.problem}" for fault in faults]
