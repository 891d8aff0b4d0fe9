"""Find a disk or a port that a CEL selector matches, by trying the values that the selector mentions."""

import ast
import math
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import fields, replace
from itertools import islice, product
from typing import Any, TypeVar

from talos_stacks.machinery.cel.evaluate import parse_expression
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.simulator.machine.devices import TIB, Disk, Port, free_disk_name

_Device = TypeVar("_Device", Disk, Port)
_ATTRIBUTES = {"dev_path": "name", "hardware_addr": "mac", "permanent_addr": "mac"}
_MAX_ATTEMPTS = 2000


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
    for test in _tests(parse_expression(selector)):
        for node in ast.walk(test):
            if isinstance(node, ast.Attribute) and (name := _ATTRIBUTES.get(node.attr, node.attr)) in options:
                options[name] += _values(test, name, options[name][0])
    combinations = islice(product(*options.values()), _MAX_ATTEMPTS)
    variants = (replace(device, **dict(zip(names, values, strict=True))) for values in combinations)
    return next(filter(matches, variants), None)


def _tests(node: ast.expr | None) -> Iterator[ast.expr]:
    """Yield the operands of the boolean operators."""
    if isinstance(node, ast.BoolOp):
        for operand in node.values:
            yield from _tests(operand)
    elif isinstance(node, ast.UnaryOp):
        yield from _tests(node.operand)
    elif node:
        yield node


def _values(test: ast.expr, name: str, current: Any) -> list[Any]:
    """Return values of an attribute that may pass or fail a test."""
    constants = [node.value for node in ast.walk(test) if isinstance(node, ast.Constant)]
    if isinstance(current, bool):
        return [not current]
    if isinstance(current, int):
        units = [parse_byte_size(f"1{unit}") for unit in re.findall(r"\b[kKMGTP]i?B\b", ast.unparse(test))]
        bound = math.prod([*units, *(value for value in constants if isinstance(value, int))])
        return [bound * 2, bound, bound - 1, bound + 1]
    patterns = [value for value in constants if isinstance(value, str)]
    if name == "mac":
        return [mac for pattern in patterns for mac in _macs(pattern, current)]
    texts = [pattern.replace("*", "0") for pattern in patterns]
    return [*texts, f"{current}x"] if isinstance(current, str) else [(*current, text) for text in texts]


def _macs(pattern: str, current: str) -> Iterator[str]:
    """Complete the start or the end of a MAC address."""
    start, _, end = pattern.partition("*")
    for mac in (start + current[len(start) : len(current) - len(end)] + end, current[: -len(pattern)] + pattern):
        if re.fullmatch(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", mac):
            yield mac
