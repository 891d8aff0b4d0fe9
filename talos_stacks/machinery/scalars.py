"""The scalar types of a machine config, each with its parser, zero value and serialization."""

import base64
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_interface
from typing import Any

from talos_stacks.machinery import go_formats
from talos_stacks.machinery.yaml.booleans import YAML_1_1_BOOLEANS
from talos_stacks.machinery.yaml.emit import Verbatim
from talos_stacks.machinery.yaml.load import ScalarNode, scalar_value, text_of

_NUMBER = re.compile(r"[-+]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?")


def _read_argument(node: ScalarNode) -> str:
    """Parse an extraArgs value, which must be valid UTF-8 so that it can be serialized again."""
    text = text_of(node)
    if not text.isprintable() and re.search(r"[\ud800-\udfff]", text):
        raise ValueError("valid UTF-8")
    return text


def _read_bool(node: ScalarNode) -> bool:
    """Parse true or false, or one of their YAML 1.1 synonyms."""
    value = scalar_value(node)
    if isinstance(value, bool):
        return value
    if value in YAML_1_1_BOOLEANS:
        return YAML_1_1_BOOLEANS[value]
    raise ValueError("true or false")


def _read_integer(low: int, high: int) -> Callable[[ScalarNode], int]:
    """Return a parser for integers in an inclusive range."""

    def read(node: ScalarNode) -> int:
        value = scalar_value(node)
        if isinstance(value, float) and value.is_integer():
            value = int(value)
        if isinstance(value, bool) or not isinstance(value, int) or not low <= value <= high:
            raise ValueError(f"an integer from {low} to {high}")
        return value

    return read


def _read_duration(node: ScalarNode) -> str:
    """Parse a duration and normalize it to Go's format. A zero duration becomes an empty string."""
    value = scalar_value(node)
    if type(value) is int and value == 0:
        return ""
    nanoseconds = go_formats.parse_go_duration(value) if isinstance(value, str) else None
    if nanoseconds is None:
        raise ValueError("a duration such as 30s or 1h15m")
    return go_formats.format_go_duration(nanoseconds) if nanoseconds else ""


def _read_bytes(node: ScalarNode) -> str:
    """Parse a size in bytes, which may be negative."""
    text = text_of(node)
    if text:
        go_formats.parse_byte_size(text.removeprefix("-"))
    return text


def _read_old_bytes(node: ScalarNode) -> str:
    """Parse a size in bytes as Talos did before 1.13, without negative values."""
    text = text_of(node)
    if text:
        go_formats.parse_byte_size(text)
    return text


def _read_old_size(node: ScalarNode) -> str:
    """Parse a size in bytes or a percentage as Talos did before 1.13, without negative values."""
    text = _read_size(node)
    if text.startswith("-") and not ("%" in text and float(text[:-1]) == 0):
        raise ValueError("a size such as 50GiB, or a percentage such as 80%")
    return text


def _read_size(node: ScalarNode) -> str:
    """Parse a size in bytes or a percentage."""
    text = text_of(node)
    if "%" not in text:
        return _read_bytes(node)
    number = text.removeprefix("-").removesuffix("%")
    if text.endswith("%") and _NUMBER.fullmatch(number) and 0 <= float(number) <= 100:
        return text
    raise ValueError("a size such as 50GiB, or a percentage such as 80%")


def _read_disk_size(node: ScalarNode) -> int | str:
    """Parse a size into the form that Talos writes: "100 GB", or a byte count if that form would round."""
    size = go_formats.parse_byte_size(text_of(node))
    for unit, factor in (("EB", 10**18), ("PB", 10**15), ("TB", 10**12), ("GB", 10**9), ("MB", 10**6), ("kB", 1000)):
        if size >= factor:
            value = size / factor
            text = f"{value:.0f} {unit}" if value >= 10 else f"{value:.1f} {unit}"
            return text if go_formats.parse_byte_size(text) == size else size
    return size


def _read_disk_condition(node: ScalarNode) -> str:
    """Parse a size with an optional comparison operator, such as ">= 100GB"."""
    text = text_of(node).strip()
    go_formats.parse_byte_size(re.sub(r"^(?:>=|<=|>|<|==)", "", text).strip())
    return text


def _read_base64(node: ScalarNode) -> str:
    """Parse base64 and normalize it to a single line."""
    text = re.sub(r"[\r\n]", "", text_of(node))
    try:
        return base64.b64encode(base64.b64decode(text, validate=True)).decode()
    except ValueError:
        raise ValueError("base64") from None


def _read_address(node: ScalarNode) -> str:
    """Parse an IP address and normalize it to its shortest form."""
    text = text_of(node)
    if not text:
        return ""
    try:
        return go_formats.format_address(text)
    except ValueError:
        raise ValueError("an IP address") from None


def _read_prefix(node: ScalarNode) -> str:
    text = text_of(node)
    if not text:
        return ""
    _, slash, bits = text.partition("/")
    if slash and re.fullmatch(r"0|[1-9][0-9]{0,2}", bits) and "%" not in text:
        try:
            return f"{go_formats.format_address(str(ip_interface(text).ip))}/{bits}"
        except ValueError:
            pass
    raise ValueError("an IP prefix such as 10.0.0.0/24")


def _read_address_port(node: ScalarNode) -> str:
    text = text_of(node)
    if not text:
        return ""
    host, _, port = text.rpartition(":")
    if port.isdecimal() and int(port) < 65536 and (host.startswith("[") == (":" in host)):
        try:
            address = go_formats.format_address(host.strip("[]"))
        except ValueError:
            pass
        else:
            return f"[{address}]:{int(port)}" if ":" in address else f"{address}:{int(port)}"
    raise ValueError("an IP address with a port")


def _read_hardware_address(node: ScalarNode) -> str:
    """Parse hexadecimal bytes, with or without colons."""
    digits = text_of(node).replace(":", "").lower()
    if len(digits) % 2 or not re.fullmatch("[0-9a-f]*", digits):
        raise ValueError("a hardware address")
    return ":".join(digits[index : index + 2] for index in range(0, len(digits), 2))


def _read_port_range(node: ScalarNode) -> int | str:
    with suppress(ValueError):
        return _read_integer(0, 65535)(node)
    low, dash, high = text_of(node).partition("-")
    if dash and low.isdecimal() and high.isdecimal() and int(low) < 65536 and int(high) < 65536:
        return int(low) if int(low) == int(high) else f"{int(low)}-{int(high)}"
    raise ValueError("a port or a range such as 6443 or 8000-8999")


def _read_url(node: ScalarNode) -> str:
    """Parse a URL as Go does."""
    return go_formats.parse_go_url(text_of(node)).text


def _read_octal_mode(node: ScalarNode) -> int:
    """Parse a file mode, which must be written in octal."""
    if not re.match(r"0(?:$|o|[0-7])", node.value):
        raise ValueError("an octal number such as 0o2770")
    return _read_integer(0, 2**32 - 1)(node)


def _format_octal(value: Any) -> Any:
    return Verbatim(f"0o{value:o}")


@dataclass(frozen=True)
class Kind:
    """A scalar type.

    Attributes:
        read: Parses a node. Raises ValueError with a description of the expected value.
        zero: The value of an unset field.
        serialize: Converts a value for serialization, if that is needed.
        always_overwritten: Whether a patch that omits the value overwrites it, before ``keeps_omitted_values``.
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
    "string": Kind(text_of, as_text=False),
    "bool": Kind(_read_bool, False, as_text=False),
    "int": Kind(_read_integer(-(2**63), 2**63 - 1), 0, as_text=False),
    "uint": Kind(_read_integer(0, 2**64 - 1), 0, as_text=False),
    "int32": Kind(_read_integer(-(2**31), 2**31 - 1), 0, as_text=False),
    **{f"uint{bits}": Kind(_read_integer(0, 2**bits - 1), 0, as_text=False) for bits in (8, 16, 32, 64)},
    "duration": Kind(_read_duration, serialize=lambda text: text or "0s", as_text=False),
    "cel": Kind(text_of, always_overwritten=True),
    "bytes": Kind(_read_bytes, always_overwritten=True),
    "size": Kind(_read_size),
    "oldbytes": Kind(_read_old_bytes, always_overwritten=True),
    "oldsize": Kind(_read_old_size),
    "disksize": Kind(_read_disk_size, 0, as_text=False),
    "diskcondition": Kind(_read_disk_condition, as_text=False),
    "filemode": Kind(_read_integer(0, 2**32 - 1), 0, _format_octal, as_text=False),
    "octalmode": Kind(_read_octal_mode, 0, _format_octal, as_text=False),
    "base64": Kind(_read_base64, as_text=False),
    "address": Kind(_read_address),
    "prefix": Kind(_read_prefix),
    "addressport": Kind(_read_address_port),
    "mac": Kind(_read_hardware_address, None),
    "ports": Kind(_read_port_range, 0, as_text=False),
    "url": Kind(_read_url, as_text=False),
    "arg": Kind(_read_argument, as_text=False),
    "failovermac": Kind(_read_failover_mac, "none"),
    "routingtable": _enum(["unspec", *map(str, range(1, 253)), "default", "main", "local"]),
}


def is_scalar(name: str) -> bool:
    return name in KINDS or name.startswith("(")


def kind_of(name: str) -> Kind:
    """Return the scalar type for a name. ``(none|xfs)`` is an enum whose first name is the zero value."""
    return KINDS.get(name) or _enum(name[1:-1].split("|"))
