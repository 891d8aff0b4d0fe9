"""Find a disk or a port that a CEL selector matches, by trying the values that the selector mentions."""

import math
import re
import string
from collections.abc import Callable, Iterator, Sequence
from dataclasses import fields, replace
from itertools import islice, product
from typing import Any, TypeVar

from talos_stacks.machinery.cel.evaluate import UNITS, evaluate
from talos_stacks.machinery.cel.parser import Expr, parse_selector
from talos_stacks.simulator.machine.devices import TIB, Disk, Port, free_disk_name

_Device = TypeVar("_Device", Disk, Port)
_ATTRIBUTES = {"dev_path": "name", "hardware_addr": "mac", "permanent_addr": "mac"}
_MAX_ATTEMPTS = 2000
_MAX_TEXT = 256  # characters
_REGEX_PART = re.compile(r"(\((?:\?\w*:?)?|\[(?:\[:\w+:\]|\\.|[^\]\\])++\]|\\?.)(?:([*+?]|\{(\d{1,3})[\d,]*\})\??)?")
"""A character, class or parenthesis, then its quantifier, and the lower bound in that."""


def fit_disk(selector: str, disk: Disk, *, is_system: bool) -> Disk | None:
    """Return a variant of a disk that the selector matches."""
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
    """Return a variant of a port that the selector matches."""
    return _fit(selector, port, lambda variant: variant.matches(selector))


def _fit(selector: str, device: _Device, matches: Callable[[_Device], bool]) -> _Device | None:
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
