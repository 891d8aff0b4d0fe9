"""Show discovered machines. All text from a machine passes through ``plain``."""

from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.cli.commands.discover.machine import DiscoveredMachine
from talos_stacks.cli.output.table import format_cell, format_table
from talos_stacks.cli.output.terminal import printable
from talos_stacks.clients.talos.hardware import Disk
from talos_stacks.findings import plural
from talos_stacks.lifecycle.inspection.disks import format_size


def plain(text: str) -> str:
    """Return text on one line, with a question mark for each character that could control or reorder the output."""
    return printable("".join(character if character.isprintable() else "?" for character in text))


def describe_disk(machine: DiscoveredMachine, disk: Disk) -> str:
    """Return a line by which a person can tell a disk from the others."""
    parts = (disk.dev_path, format_size(disk.size), disk.transport, disk.model, disk.serial, _use(machine, disk))
    return plain(", ".join(filter(None, parts)))


def format_machines(machines: Sequence[DiscoveredMachine], names: Mapping[str, str]) -> Iterator[str]:
    """Yield the tables of machines, disks and links. ``names`` has the stack's nodes by address."""
    tables = (
        [_machine_row(machine, names.get(machine.address, "")) for machine in machines],
        [_disk_row(machine, disk) for machine in machines for disk in machine.drives],
        [row for machine in machines for row in _link_rows(machine)],
    )
    for position, rows in enumerate(filter(None, tables)):
        yield from [""] if position else []
        yield from format_table([{key: plain(text) or "-" for key, text in row.items()} for row in rows])


def _machine_row(machine: DiscoveredMachine, name: str) -> dict[str, str]:
    system = machine.system
    number, unit = (system.cores, "core") if system.cores else (system.threads, "thread")
    return {
        "address": machine.address,
        "node": name,
        "state": "configured" if machine.is_configured else "maintenance",
        "model": " ".join(filter(None, (system.manufacturer, system.model))),
        "serial": system.serial or "",
        "cpu": ", ".join(filter(None, (system.cpu, plural(number, unit) if number else ""))),
        "memory": format_size(system.memory) if system.memory else "",
        "arch": format_cell(system.architecture),
        "firmware": format_cell(system.firmware) + (", Secure Boot" if system.secure_boot else ""),
        "tpm": format_cell(system.tpm),
    }


def _disk_row(machine: DiscoveredMachine, disk: Disk) -> dict[str, str]:
    return {
        "address": machine.address,
        "disk": disk.dev_path,
        "size": format_size(disk.size),
        "transport": disk.transport,
        "model": disk.model,
        "serial": disk.serial,
        "use": _use(machine, disk),
        "busPath": disk.bus_path,
    }


def _link_rows(machine: DiscoveredMachine) -> Iterator[dict[str, str]]:
    for link in machine.record()["links"]:
        yield {
            "address": machine.address,
            "link": link["name"],
            "state": "up" if link["up"] else "no carrier",
            "mac": link["mac"],
            "driver": link["driver"] or link["kind"],
            "busPath": link["busPath"],
            "addresses": ", ".join(link["addresses"]),
        }


def _use(machine: DiscoveredMachine, disk: Disk) -> str:
    if machine.is_boot_medium(disk):
        return "CD-ROM" if disk.cdrom else "boot medium"
    if disk.dev_path == machine.hardware.system_disk:
        return "system disk"
    if disk.readonly:
        return "read-only"
    return f"has {'+'.join(contents)}" if (contents := machine.contents(disk)) else "empty"
