"""Read the description of a lab machine, in which bare metal has the disk selectors of the stack file."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.simulator.machine import fitting
from talos_stacks.simulator.machine.block.install_disk import path_expression, selector_expression
from talos_stacks.simulator.machine.devices import Disk
from talos_stacks.simulator.machine.hardware import ANY_DEVICE, DATA_DISKS, PORTS, Hardware
from talos_stacks.topology.disk import Disk as StackDisk
from talos_stacks.topology.node_ranges import mapping


def read_hardware(description: Mapping[str, Any]) -> Hardware:
    """Return hardware that grows to fit a configuration. Only an install disk from the stack file is fixed."""
    values = {"assumes": ANY_DEVICE, **description}
    if (listed := values.pop("listed_disks", None)) and listed[0]:
        values |= {"disks": _disks(listed), "assumes": (DATA_DISKS, PORTS)}
    return Hardware.read(values)


def _disks(entries: Sequence[object]) -> list[Disk]:
    """Return a disk for each entry. The first is the install disk."""
    install, *others = map(_selector, entries)
    blank = Disk("/dev/nvme0n1", transport="nvme") if "nvme" in install else Disk()
    disks = [fitting.fit_disk(install, blank, is_system=True) or blank]
    for selector in others:
        if disk := fitting.new_disk(selector, disks):
            disks.append(disk)
    return disks


def _selector(raw: object) -> str:
    """Return a disk of the stack file as a CEL selector. An invalid one matches nothing."""
    entry = {"path": raw} if isinstance(raw, str) and raw.startswith("/dev/") else mapping(raw)
    keys = {key: value for key, value in entry.items() if isinstance(value, str)}
    try:
        if "busPath" in keys:
            keys["busPath"] = str(StackDisk.model_validate({"ambiguous": True, "busPath": keys["busPath"]}).bus_path)
        terms = [keys.get("match") or selector_expression(keys)] if keys else ["false"]
    except ValueError:
        return "false"
    return " && ".join([*terms, path_expression(keys["path"])] if "path" in keys else terms)
