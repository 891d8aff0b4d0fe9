"""What a disk selector says about a disk of the stack file, whose attributes are only partly known."""

import re
from collections.abc import Mapping
from typing import Any

from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.machinery.cel.lexer import CelError, tokenize
from talos_stacks.machinery.cel.parser import Expr, parse_selector

SYSTEM_DISK = "system_disk"
IDENTIFYING = ("serial", "wwid", "uuid", "bus_path")
_NO_DISK = "\0"
"""A serial number that no disk has."""
_INEXACT = re.compile(r"\b(glob|matches|size)\s*\(")
"""Tests that any number of disks may pass."""
Disk = Mapping[str, Any]
"""Disk attributes by name, including ``system_disk``. ``symlinks`` holds the known links, and there may be more."""


def evaluate_selector(expression: str, disk: Disk) -> bool | None:
    """Return whether a disk matches, or None if that is unknown."""
    return evaluate(expression, disk=disk, system_disk=disk.get(SYSTEM_DISK))


def surely_matches(expression: str, disk: Disk) -> bool:
    """Return whether a disk certainly matches, or is the disk that the expression identifies."""
    value, required = evaluate_selector(expression, disk), required_attributes(expression)
    is_identified = any(
        required.get(key) is not None and required.get(key) == disk.get(key) for key in (*IDENTIFYING, "symlinks")
    )
    return bool(value) or (value is None and is_identified)


def is_unique_selector(expression: str) -> bool:
    """Return whether the expression requires a specific serial number, ID, bus path or symlink."""
    exact = _INEXACT.sub("unknown(", expression)
    return evaluate_selector(exact, {**dict.fromkeys(IDENTIFYING, _NO_DISK), "symlinks": ()}) is False


def mentions(expression: str, name: str) -> bool:
    """Return whether an expression uses an identifier."""
    try:
        return ("name", name) in tokenize(expression)
    except CelError:
        return False


def required_attributes(expression: str) -> Disk:
    """Return the attributes that an expression compares with a string, which describe its intended disk."""
    attributes: dict[str, Any] = {}
    for node in parse_selector(expression).walk():
        match node:
            case Expr("call", "==", (Expr("field", name, (Expr("name", "disk"),)), Expr("literal", value=str(text)))):
                attributes.setdefault(name, text)
            case Expr("call", "in", (Expr("literal", value=str(text)), Expr("field", "symlinks"))):
                attributes.setdefault("symlinks", (text,))
    return attributes
