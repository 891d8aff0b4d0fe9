"""A simulated machine with the disks that real Talos reported in metal mode."""

from talos_stacks.simulator.image_factory.images import Registry
from tests.contract.recordings import METAL_STATES, answers, load

MAINTENANCE = METAL_STATES[0]
(SCHEMATIC,) = Registry().schematics


async def recorded_machine(lab):
    disks = [
        {
            "name": disk["device_name"],
            "size": int(disk.get("size", 0)),
            "transport": {None: "", "NVME": "nvme"}.get(disk.get("type"), "virtio"),
            "rotational": disk.get("type") == "HDD",
            "cdrom": disk.get("type") == "CD",
            "readonly": "readonly" in disk,
            **{key: disk.get(key, "") for key in ("model", "serial", "wwid", "modalias", "bus_path")},
        }
        for disk in answers(load(MAINTENANCE), "disks")[0]["messages"][0]["disks"]
    ]
    return await lab.in_maintenance("a", 11, disks=disks, schematic=SCHEMATIC, talos_version="v1.13.9")
