"""Find the disks that a node may use, and a selector that matches exactly one of them."""

import re
import sys
from collections.abc import Iterator, Sequence

from talos_stacks.cli.commands.discover.machine import NOT_LOCAL, DiscoveredMachine
from talos_stacks.cli.output.terminal import print_progress, print_question
from talos_stacks.clients.talos.hardware import Disk
from talos_stacks.core.console import terminal_clock
from talos_stacks.lifecycle.inspection.disks import select_disks
from talos_stacks.machineconfig.templates.context import cel_terms
from talos_stacks.topology.disks import Disk as Selector

_MIN_SIZE = 4 << 30  # bytes: below this, the boot partitions and the smallest EPHEMERAL cannot fit
_PLAIN_TEXT = re.compile(r"[ -z]+")
"""Printable ASCII without braces, which start a template expression."""


def candidates(machine: DiscoveredMachine) -> list[Disk]:
    """Return the disks that Talos can write to, without the boot medium."""
    return [
        disk
        for disk in machine.drives
        if disk.size >= _MIN_SIZE and disk.transport not in NOT_LOCAL
        if not (disk.readonly or machine.is_boot_medium(disk))
    ]


def obvious_choice(disks: Sequence[Disk]) -> Disk | None:
    """Return the only candidate that is not on USB. A USB disk may be a boot medium that is not recognized."""
    internal = [disk for disk in disks if disk.transport != "usb"]
    return internal[0] if len(internal) == 1 else None


def selector_for(machine: DiscoveredMachine, disk: Disk, *, is_shared: bool) -> dict[str, str] | None:
    """Return a selector that matches only this disk. Identical machines share a bus path, but no serial number."""
    for key, value in _identifiers(disk, is_shared=is_shared):
        if _PLAIN_TEXT.fullmatch(value) and matching_disks(machine, {key: value}) == [disk]:
            return {key: value}
    return None


def matching_disks(machine: DiscoveredMachine, raw: object) -> list[Disk] | None:
    """Return the disks that a selector of the stack file matches, or None if it is invalid or marked as ambiguous.

    A selector with a wildcard is invalid, so no text from a machine can become a pattern.
    """
    try:
        selector = Selector.model_validate({"path": raw} if isinstance(raw, str) else raw)
    except ValueError:
        return None
    return None if selector.ambiguous else select_disks(" && ".join(cel_terms(selector)), machine.hardware.disks)


def ask_for_disk(question: str, options: Sequence[str]) -> int | None:
    """Return the index of the option that the user chooses. There is no default, and without a terminal no answer."""
    if not sys.stdin.isatty():
        return None
    numbers = [str(number) for number in range(1, len(options) + 1)]
    print_progress("\n".join(["", question, *(f"  {number}  {text}" for number, text in enumerate(options, 1))]))
    while True:
        print_question("Its number, or nothing to decide later:")
        if not (line := terminal_clock.read_answer()):
            raise KeyboardInterrupt
        if not (answer := line.strip()) or answer in numbers:
            return numbers.index(answer) if answer else None


def _identifiers(disk: Disk, *, is_shared: bool) -> Iterator[tuple[str, str]]:
    yield from [("busPath", disk.bus_path)] if is_shared else []
    yield from (("serial", disk.serial), ("wwid", disk.wwid), ("uuid", disk.uuid), ("busPath", disk.bus_path))
    yield from (("path", link) for link in sorted(disk.symlinks))
