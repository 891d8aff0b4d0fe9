"""Give a machine the disks and ports that a configuration needs, where nothing describes its real ones."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import fitting, links
from talos_stacks.simulator.machine.block import install_disk
from talos_stacks.simulator.machine.block.volume_config import Volume, volumes
from talos_stacks.simulator.machine.devices import GIB, TIB, Disk, Port
from talos_stacks.simulator.machine.hardware import DATA_DISKS, INSTALL_DISK, PORTS, Hardware
from talos_stacks.simulator.machine.kernel_network import KernelNetwork
from talos_stacks.simulator.machine.links import Reference, Selector
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.settings import Settings

_LARGEST_DISK = 256 * TIB
_RESERVE = 4 * GIB  # for the partition table and the boot partitions


def assume_hardware(machine: MachineState, settings: Settings) -> None:
    """Add or adapt the devices that ``Hardware.assumes`` allows, and write them to the journal."""
    before = hardware = machine.hardware
    if INSTALL_DISK in hardware.assumes and not machine.role and not install_disk.select(settings, hardware):
        first, *others = hardware.disks
        disk = fitting.fit_disk(install_disk.expression(settings), first, is_system=True)
        if disk and (disk.name == first.name or not machine.disk.installed):
            hardware = replace(hardware, disks=(disk, *others))
    selected = install_disk.select(settings, hardware)
    if DATA_DISKS in hardware.assumes and (system := machine.partitions.system_disk or (selected and selected.name)):
        wanted = [volume for volume in volumes(settings, machine.next_entry.version) if volume.needs_disk]
        hardware = replace(hardware, disks=_disks(hardware, wanted, system))
    if PORTS in hardware.assumes:
        hardware = _with_ports(hardware, settings)
    disks = [disk.name for disk in hardware.disks if disk not in before.disks]
    ports = [port.name for port in hardware.ports if port not in before.ports]
    if disks or ports:
        machine.hardware = hardware
        machine.record(JournalEvent.HARDWARE_ASSUMED, disks=disks, ports=ports)


def _disks(hardware: Hardware, wanted: Sequence[Volume], system: str) -> tuple[Disk, ...]:
    """Add a disk for each selector without a match. Only the disks of a VM have a known size."""
    disks = [*hardware.disks]
    needed: Counter[str] = Counter()
    for volume in wanted:
        matches = [disk for disk in disks if disk.matches(volume.selector, is_system=disk.name == system)]
        if not matches and (added := fitting.new_disk(volume.selector, disks)):
            disks.append(added)
            matches.append(added)
        if matches and not hardware.preinstalled:
            disk = matches[-1]
            needed[disk.name] += max(volume.min_size, volume.limit)
            larger = replace(disk, size=needed[disk.name] + _RESERVE)
            if disk.size < larger.size <= _LARGEST_DISK and larger.matches(
                volume.selector, is_system=disk.name == system
            ):
                disks[disks.index(disk)] = larger
    return tuple(disks)


def _with_ports(hardware: Hardware, settings: Settings) -> Hardware:
    declared, aliases = [*links.declared(settings.documents)], links.aliases(settings.documents)
    logical = {link.name for link in declared if link.kind}
    used = [name for link in declared for name in (link.name, link.parent, *link.members) if name]
    network = KernelNetwork(settings.documents, hardware.ports)
    for reference in dict.fromkeys((*aliases.values(), *sorted(used, key=str))):
        if reference not in logical and reference not in aliases and not network.resolve(reference):
            port = _new_port(reference, aliases, hardware.next_port)
            hardware = replace(hardware, ports=(*hardware.ports, port)) if port else hardware
            network = KernelNetwork(settings.documents, hardware.ports)
    return hardware


def _new_port(reference: Reference, aliases: dict[str, Selector], blank: Port) -> Port | None:
    if isinstance(reference, str):
        reference = aliases.get(re.sub(r"\d+$", "%d", reference), reference)
    return replace(blank, name=reference) if isinstance(reference, str) else fitting.fit_port(reference.match, blank)
