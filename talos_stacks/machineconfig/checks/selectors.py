"""What a disk selector says about a disk of the stack file, whose attributes are only partly known."""

import ast
from collections.abc import Mapping
from typing import Any

from talos_stacks.machinery.cel.evaluate import evaluate, parse_expression
from talos_stacks.machinery.cel.lexer import CelError, tokenize

SYSTEM_DISK = "system_disk"
IDENTIFYING = ("serial", "wwid", "uuid", "bus_path")
_NO_DISK = "\0"
"""A serial number that no disk has."""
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
    exact = expression.replace("glob", "unknown")  # a pattern may match any number of disks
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
    for node in ast.walk(parse_expression(expression) or ast.Constant(None)):
        match node:
            case ast.Compare(ast.Attribute(ast.Name("disk"), name), [ast.Eq()], [ast.Constant(str(text))]):
                attributes.setdefault(name, text)
            case ast.Compare(ast.Constant(str(text)), [ast.In()], [ast.Attribute(ast.Name("disk"), "symlinks")]):
                attributes.setdefault("symlinks", (text,))
    return attributes
