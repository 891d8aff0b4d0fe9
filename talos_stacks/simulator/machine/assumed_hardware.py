"""Give a machine the disks and ports that a configuration needs, where nothing describes its real ones."""

import math
import re
import string
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import fields, replace
from itertools import islice, product
from typing import Any

from talos_stacks.machineconfig.disk_settings import VolumeSettings, volume_settings
from talos_stacks.machineconfig.link_settings import created_links, required_links
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.cel.evaluate import UNITS, evaluate
from talos_stacks.machinery.cel.parser import Expr, parse_selector
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import links, partitions
from talos_stacks.simulator.machine.hardware import (
    DATA_DISKS,
    GIB,
    INSTALL_DISK,
    PORTS,
    TIB,
    Disk,
    Hardware,
    Port,
    free_disk_name,
)
from talos_stacks.simulator.machine.links import KernelNetwork, Reference, Selector
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.settings import Settings

_ATTRIBUTES = {"dev_path": "name", "hardware_addr": "mac", "permanent_addr": "mac"}
_MAX_ATTEMPTS = 2000
_MAX_TEXT = 256  # characters
_REGEX_PART = re.compile(r"(\((?:\?\w*:?)?|\[(?:\[:\w+:\]|\\.|[^\]\\])++\]|\\?.)(?:([*+?]|\{(\d{1,3})[\d,]*\})\??)?")
"""A character, class or parenthesis, then its quantifier, and the lower bound in that."""

_LARGEST_DISK = 256 * TIB
_RESERVE = 4 * GIB  # for the partition table and the boot partitions


def fit_disk(selector: str, disk: Disk, *, is_system: bool) -> Disk | None:
    return _fit(selector, disk, lambda variant: variant.matches(selector, is_system=is_system))


def new_disk(selector: str, others: Sequence[Disk]) -> Disk | None:
    """Return a data disk that the selector matches, with a device path that is free."""
    slot = len(others)
    bus_path = f"/pci0000:00/0000:00:1f.2/ata{slot}/host{slot}/target{slot}:0:0/{slot}:0:0:0"
    prefix, transport = ("/dev/nvme", "nvme") if "nvme" in selector else ("/dev/sd", "sata")
    blank = Disk(free_disk_name(prefix, others), 4 * TIB, bus_path=bus_path, transport=transport)
    disk = fit_disk(selector, blank, is_system=False)
    return disk if disk and all(disk.name != other.name for other in others) else None


def fit_port(selector: str, port: Port) -> Port | None:
    return _fit(selector, port, lambda variant: variant.matches(selector))


def _fit[Device: (Disk, Port)](selector: str, device: Device, matches: Callable[[Device], bool]) -> Device | None:
    names = [field.name for field in fields(device) if field.name not in ("readonly", "cdrom")]
    options = {name: [getattr(device, name)] for name in names}
    for test in _tests(parse_selector(selector)):
        for node in test.walk():
            if node.kind == "field" and (name := _ATTRIBUTES.get(node.name, node.name)) in options:
                options[name] += _values(test, name, options[name][0])
    combinations = islice(product(*options.values()), _MAX_ATTEMPTS)
    variants = (replace(device, **dict(zip(names, values, strict=True))) for values in combinations)
    return next(filter(matches, variants), None)


def _tests(node: Expr) -> Iterator[Expr]:
    """Yield the operands of the boolean operators."""
    if node.name in ("&&", "||", "!"):
        for operand in node.operands:
            yield from _tests(operand)
    else:
        yield node


def _values(test: Expr, name: str, current: Any) -> list[Any]:
    """Return values of an attribute that may pass or fail a test."""
    constants = [node.value for node in test.walk() if node.kind == "literal"]
    if isinstance(current, bool):
        return [not current]
    if isinstance(current, int):
        units = [UNITS[node.name] for node in test.walk() if node.name in UNITS]
        bound = math.prod([*units, *(value for value in constants if isinstance(value, int))])
        return [bound * 2, bound, bound - 1, bound + 1]
    patterns = [value for value in constants if isinstance(value, str)]
    functions = {node.name.removeprefix(".") for node in test.walk() if node.kind == "call"}
    if "matches" in functions:
        patterns = [_shortest_match(pattern) for pattern in patterns]
    if "size" in functions:
        lengths = [value for value in constants if isinstance(value, int) and value < _MAX_TEXT]
        patterns += ["0" * (length + more) for length in lengths for more in (0, 1, -1)]
    if name == "mac":
        return [mac for pattern in patterns for mac in _macs(pattern, current)]
    texts = [pattern.replace("*", "0") for pattern in patterns]
    return [*texts, f"{current}x"] if isinstance(current, str) else [(*current, text) for text in texts]


def _shortest_match(pattern: str) -> str:
    """Return a text that a regular expression probably matches, from the last alternative of each group."""
    groups = [""]
    for part, quantifier, bound in _REGEX_PART.findall(pattern):
        if part.startswith("("):
            groups.append("")
        elif part == "|":
            groups[-1] = ""
        else:
            text = groups.pop() if part == ")" and len(groups) > 1 else _character_for(part)
            repeats = 0 if quantifier in ("*", "?") else int(bound or 1)
            groups[-1] += (text * repeats)[:_MAX_TEXT]
    return groups[0]


def _character_for(part: str) -> str:
    """Return a character that a part of a regular expression matches, or nothing for an anchor."""
    candidates = (*string.printable, part[-1])
    return next((text for text in candidates if evaluate("text.matches(part)", text=text, part=f"^{part}$")), "")


def _macs(pattern: str, current: str) -> Iterator[str]:
    """Complete the start or the end of a MAC address."""
    start, _, end = pattern.partition("*")
    for mac in (start + current[len(start) : len(current) - len(end)] + end, current[: -len(pattern)] + pattern):
        if re.fullmatch(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", mac):
            yield mac


def assume_hardware(machine: MachineState, settings: Settings, config: Configuration) -> None:
    """Add or adapt the devices that ``Hardware.assumes`` allows, and write them to the journal.

    ``config`` is read with the functions of an update's hardware check, so that this check finds all that it looks for.
    """
    before = hardware = machine.hardware
    if INSTALL_DISK in hardware.assumes and not machine.role and not partitions.install_disk(settings, hardware):
        first, *others = hardware.disks
        disk = fit_disk(partitions.install_selector(settings), first, is_system=True)
        if disk and (disk.name == first.name or not machine.disk.installed):
            hardware = replace(hardware, disks=(disk, *others))
    selected = partitions.install_disk(settings, hardware)
    if DATA_DISKS in hardware.assumes and (system := machine.partitions.system_disk or (selected and selected.name)):
        wanted = [volume for volume in volume_settings(config) if volume.selector]
        wanted.sort(key=lambda volume: (not volume.is_system, volume.grows, volume.max_size or math.inf, volume.id))
        hardware = replace(hardware, disks=_disks(hardware, wanted, system))
    if PORTS in hardware.assumes:
        hardware = _with_ports(hardware, settings, config)
    disks = [disk.name for disk in hardware.disks if disk not in before.disks]
    ports = [port.name for port in hardware.ports if port not in before.ports]
    if disks or ports:
        machine.hardware = hardware
        machine.record(JournalEvent.HARDWARE_ASSUMED, disks=disks, ports=ports)


def _disks(hardware: Hardware, wanted: Sequence[VolumeSettings], system: str) -> tuple[Disk, ...]:
    """Add a disk for each selector without a match. Only the disks of a VM have a known size."""
    disks = [*hardware.disks]
    needed: Counter[str] = Counter()
    for volume in wanted:
        matches = [disk for disk in disks if disk.matches(volume.selector, is_system=disk.name == system)]
        if not matches and (added := new_disk(volume.selector, disks)):
            disks.append(added)
            matches.append(added)
        if matches and not hardware.preinstalled:
            disk = matches[-1]
            needed[disk.name] += max(volume.min_size, volume.max_size)
            larger = replace(disk, size=needed[disk.name] + _RESERVE)
            if disk.size < larger.size <= _LARGEST_DISK and larger.matches(
                volume.selector, is_system=disk.name == system
            ):
                disks[disks.index(disk)] = larger
    return tuple(disks)


def _with_ports(hardware: Hardware, settings: Settings, config: Configuration) -> Hardware:
    logical, aliases = created_links(config), links.aliases(settings.documents)
    used: list[Reference] = [
        name if isinstance(name, str) else links.device_selector(name) for name in required_links(config) if name
    ]
    # The hardware check lets a machine lack the following ports.
    used += [document.name for document in config.documents if document.kind in ("DHCPv6Config", "EthernetConfig")]
    used += [name for document in config.of_kind("VRFConfig") for name in document.values.get("links") or ()]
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
    return replace(blank, name=reference) if isinstance(reference, str) else fit_port(reference.match, blank)
