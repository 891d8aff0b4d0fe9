"""The scalars of a machine configuration: what each accepts, its zero value, and how it is written back."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.readers import (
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
    read_octal,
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
    """One kind of scalar.

    `read` raises ValueError with what was wanted. With `always` a patch sets it even when it leaves it out. One read
    `as_text` cannot be an alias in Talos 1.13.
    """

    read: Callable[[ScalarNode], Any]
    zero: Any = ""
    written: Callable[[Any], Any] | None = None
    always: bool = False
    as_text: bool = True


def _words(words: list[str]) -> Kind:
    """Return the kind that takes one of some words, the first of which stands for an absent value."""
    known = {word.lower(): word for word in words if not word.endswith("(0)")}  # so is the first called without a word

    def read(node: ScalarNode) -> str:
        found = known.get(text_of(node).lower())
        if found is None:
            raise ValueError("one of " + ", ".join(list(known.values())[:8]))
        return found

    return Kind(read, words[0])


def _failover_mac(node: ScalarNode) -> str:
    """Old configurations say it with a number."""
    words = ("none", "active", "follow")
    text = text_of(node) or "none"
    if re.fullmatch("[-+]?[0-9]+", text) and 0 <= int(text) < len(words):
        return words[int(text)]
    if text not in words:
        raise ValueError("one of " + ", ".join(words))
    return text


KINDS: dict[str, Kind] = {
    "string": Kind(read_string, as_text=False),
    "bool": Kind(read_bool, False, as_text=False),
    "int": Kind(read_integer(-(2**63), 2**63 - 1), 0, as_text=False),
    "uint": Kind(read_integer(0, 2**64 - 1), 0, as_text=False),
    "int32": Kind(read_integer(-(2**31), 2**31 - 1), 0, as_text=False),
    **{f"uint{bits}": Kind(read_integer(0, 2**bits - 1), 0, as_text=False) for bits in (8, 16, 32, 64)},
    "duration": Kind(read_duration, as_text=False),
    "cel": Kind(read_string, always=True),
    "bytes": Kind(read_bytes, always=True),
    "size": Kind(read_size),
    "oldbytes": Kind(read_old_bytes, always=True),
    "oldsize": Kind(read_old_size),
    "disksize": Kind(read_disk_size, 0, as_text=False),
    "diskcondition": Kind(read_disk_condition, as_text=False),
    "filemode": Kind(read_mode, 0, read_octal, as_text=False),
    "base64": Kind(read_base64, as_text=False),
    "address": Kind(read_address),
    "prefix": Kind(read_prefix),
    "addressport": Kind(read_address_port),
    "mac": Kind(read_hardware_address, None),
    "ports": Kind(read_port_range, 0, as_text=False),
    "url": Kind(read_url, as_text=False),
    "arg": Kind(read_argument, as_text=False),
    "failovermac": Kind(_failover_mac, "none"),
    "routingtable": _words(["unspec", *map(str, range(1, 253)), "default", "main", "local"]),
}


def is_scalar(name: str) -> bool:
    """Tell whether the tables mean a scalar by a name."""
    return name in KINDS or name.startswith("(")


def kind_of(name: str) -> Kind:
    """Return the kind of a name: `(none|xfs)` takes one of those words, the first is that of an absent value."""
    return KINDS.get(name) or _words(name[1:-1].split("|"))
