"""The scalar types of a machine config, each with its parser, zero value and serialization."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.readers import (
    format_octal,
    read_address,
    read_address_port,
    read_argument,
    read_base64,
    read_bool,
    read_bytes,
    read_disk_condition,
    read_disk_size,
    read_duration,
    read_hardware_address,
    read_integer,
    read_mode,
    read_old_bytes,
    read_old_size,
    read_port_range,
    read_prefix,
    read_size,
    read_string,
    read_url,
)
from talos_stacks.machinery.yaml.load import ScalarNode, text_of


@dataclass(frozen=True)
class Kind:
    """A scalar type.

    Attributes:
        read: Parses a node. Raises ValueError with a description of the expected value.
        zero: The value of an unset field.
        serialize: Converts a value for serialization, if that is needed.
        always_overwritten: Whether a patch overwrites the value even if the patch omits it.
        as_text: Whether Go decodes the value from text, in which case Talos 1.13 does not accept an alias for it.
    """

    read: Callable[[ScalarNode], Any]
    zero: Any = ""
    serialize: Callable[[Any], Any] | None = None
    always_overwritten: bool = False
    as_text: bool = True


def _enum(names: list[str]) -> Kind:
    """Return an enum type. The first name is the zero value."""
    valid = {name.lower(): name for name in names if not name.endswith("(0)")}  # Go's name for an unnamed zero value

    def read(node: ScalarNode) -> str:
        choice = valid.get(text_of(node).lower())
        if choice is None:
            raise ValueError("one of " + ", ".join(list(valid.values())[:8]))
        return choice

    return Kind(read, names[0])


def _read_failover_mac(node: ScalarNode) -> str:
    """Parse a bond's failOverMac mode, which old configs give as a number."""
    names = ("none", "active", "follow")
    text = text_of(node) or "none"
    if re.fullmatch("[-+]?[0-9]+", text) and 0 <= int(text) < len(names):
        return names[int(text)]
    if text not in names:
        raise ValueError("one of " + ", ".join(names))
    return text


KINDS: dict[str, Kind] = {
    "string": Kind(read_string, as_text=False),
    "bool": Kind(read_bool, False, as_text=False),
    "int": Kind(read_integer(-(2**63), 2**63 - 1), 0, as_text=False),
    "uint": Kind(read_integer(0, 2**64 - 1), 0, as_text=False),
    "int32": Kind(read_integer(-(2**31), 2**31 - 1), 0, as_text=False),
    **{f"uint{bits}": Kind(read_integer(0, 2**bits - 1), 0, as_text=False) for bits in (8, 16, 32, 64)},
    "duration": Kind(read_duration, as_text=False),
    "cel": Kind(read_string, always_overwritten=True),
    "bytes": Kind(read_bytes, always_overwritten=True),
    "size": Kind(read_size),
    "oldbytes": Kind(read_old_bytes, always_overwritten=True),
    "oldsize": Kind(read_old_size),
    "disksize": Kind(read_disk_size, 0, as_text=False),
    "diskcondition": Kind(read_disk_condition, as_text=False),
    "filemode": Kind(read_mode, 0, format_octal, as_text=False),
    "base64": Kind(read_base64, as_text=False),
    "address": Kind(read_address),
    "prefix": Kind(read_prefix),
    "addressport": Kind(read_address_port),
    "mac": Kind(read_hardware_address, None),
    "ports": Kind(read_port_range, 0, as_text=False),
    "url": Kind(read_url, as_text=False),
    "arg": Kind(read_argument, as_text=False),
    "failovermac": Kind(_read_failover_mac, "none"),
    "routingtable": _enum(["unspec", *map(str, range(1, 253)), "default", "main", "local"]),
}


def is_scalar(name: str) -> bool:
    """Return whether a type name in the structure tables is a scalar type."""
    return name in KINDS or name.startswith("(")


def kind_of(name: str) -> Kind:
    """Return the scalar type for a name. ``(none|xfs)`` is an enum whose first name is the zero value."""
    return KINDS.get(name) or _enum(name[1:-1].split("|"))
