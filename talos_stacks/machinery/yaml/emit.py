"""Write YAML in Talos's style: four-space indentation, indented list items, and quotes only where needed.

YAML 1.1 and 1.2 parsers read the same values from the output. For example, the string "off" is quoted, as it is in
Talos's own output.
"""

import re
from base64 import b64encode
from functools import lru_cache
from math import isfinite
from typing import Any, override
lazy from calendar import monthrange
lazy from decimal import Decimal

from talos_stacks.machinery.yaml.booleans import BOOLEANS, YAML_1_1_BOOLEANS

_DATE = r"(\d{4})-(\d{1,2})-(\d{1,2})"
_TIME = r"(\d{1,2}):(\d{1,2}):(\d{1,2})(?:[.,](\d+))?"
_STAMP = re.compile(rf"{_DATE}(?:[Tt]{_TIME}(Z|[-+]\d{{2}}:\d{{2}})| +{_TIME})?", re.ASCII)
_LEAP_YEAR = 4  # substitutes for the year 0, which Go supports and Python does not

_MAX_CACHED_LENGTH = 60  # characters
_EXPONENT_THRESHOLD = 6  # floats from 1e6 upward are written with an exponent
# A fast path for most strings, which cannot be mistaken for another type.
_SAFE_PLAIN = re.compile(r"/?[A-Za-z][A-Za-z0-9/]+[._/-][A-Za-z0-9._/-]*[A-Za-z0-9]")
_SPECIAL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\u2028\u2029\ufeff\ufffe\uffff\U00010000-\U0010ffff]")
_BYTES = re.compile(r"[\udc80-\udcff]")
_INDICATOR = re.compile(r"[#,\[\]{}&*!|>'\"%@`]|[?:-](?:[ \t]|\Z)|---|\.\.\.")
_INNER_INDICATOR = re.compile(r":(?:[ \t]|\Z)|[ \t\n]#")
# Words that a parser would not read as strings. YAML 1.1 parsers fail on `=`, which Talos leaves unquoted.
_RESERVED_WORDS = {
    *BOOLEANS,
    *YAML_1_1_BOOLEANS,
    *("", "~", "null", "Null", "NULL", "<<", "=", ".nan", ".NaN", ".NAN"),
}
_INFINITE = frozenset(sign + word for sign in ("", "+", "-") for word in (".inf", ".Inf", ".INF"))
_INTEGER = re.compile(r"[-+]?(?:0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO]?[0-7]+)")
_FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
_DIGIT_SEPARATOR = re.compile(r"(?<=[0-9])_(?=[0-9])")
_BASE_60 = re.compile(r"[-+]?[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\.[0-9_]*)?")
_ESCAPES = {
    "\0": "\\0",
    "\a": "\\a",
    "\b": "\\b",
    "\t": "\\t",
    "\n": "\\n",
    "\v": "\\v",
    "\f": "\\f",
    "\r": "\\r",
    "\x1b": "\\e",
    '"': '\\"',
    "\\": "\\\\",
    "\x85": "\\N",
    "\u2028": "\\L",
    "\u2029": "\\P",
}


def normalize_timestamp(text: str) -> str | None:
    """Return a date or time as Talos would serialize it, or None if Talos treats the text as a string."""
    match = _STAMP.fullmatch(text)
    if match is None:
        return None
    year, month, day, *times = match.groups()
    hour, minute, second, fraction = times[:4] if times[0] is not None else times[5:]
    zone = times[4] or "Z"
    if not (1 <= int(month) <= 12 and 1 <= int(day) <= monthrange(int(year) or _LEAP_YEAR, int(month))[1]):
        return None
    clock = [int(part or 0) for part in (hour, minute, second)]
    if not (clock[0] <= 23 and clock[1] <= 59 and clock[2] <= 59 and _is_zone(zone)):
        return None
    rest = (fraction or "")[:9].rstrip("0")
    return (
        f"{year}-{int(month):02}-{int(day):02}T{clock[0]:02}:{clock[1]:02}:{clock[2]:02}"
        f"{'.' if rest else ''}{rest}{'Z' if zone[1:] == '00:00' else zone}"
    )


def _is_zone(zone: str) -> bool:
    return zone == "Z" or (int(zone[1:3]) <= 24 and int(zone[4:]) <= 59)


class Argument(str):
    """A string that is quoted only if YAML 1.2 requires it. Talos writes extraArgs values this way."""

    __slots__ = ()


class Verbatim(str):
    """A non-string scalar that is written unquoted, such as 0o644, a date or a numeric key."""

    __slots__ = ()

    @override
    def __eq__(self, other: object) -> bool:
        """Never equal a plain string."""
        return isinstance(other, Verbatim) and str(self) == str(other)

    @override
    def __hash__(self) -> int:
        """Hash like a plain string. Both can be separate keys of one map."""
        return hash(str(self))


def dump(documents: list[Any]) -> str:
    return "---\n".join(_format_document(document) for document in documents)


def _format_document(value: Any) -> str:
    lines: list[str] = []
    if isinstance(value, dict) and value:
        _write_mapping(value, "", lines)
    elif isinstance(value, list) and value:
        _write_sequence(value, "", lines)
    else:
        lines.append(format_scalar(value, ""))
    return "\n".join(lines) + "\n"


def _write_mapping(value: dict[str, Any], indent: str, lines: list[str], inner: str = "") -> None:
    """Write a map. ``inner`` is the indentation of its children, by default four spaces more than ``indent``."""
    inner = inner or indent + "    "
    for key, item in value.items():
        name = format_scalar(key, "")
        if isinstance(item, dict) and item:
            lines.append(f"{indent}{name}:")
            _write_mapping(item, inner, lines)
        elif isinstance(item, list) and item:
            lines.append(f"{indent}{name}:")
            _write_sequence(item, inner, lines)
        else:
            lines.append(f"{indent}{name}: {format_scalar(item, inner)}")


def _write_sequence(value: list[Any], indent: str, lines: list[str]) -> None:
    for item in value:
        if isinstance(item, (dict, list)) and item:
            start = len(lines)
            if isinstance(item, dict):
                _write_mapping(item, indent + "  ", lines, indent + "    ")
            else:
                _write_sequence(item, indent + "  ", lines)
            lines[start] = f"{indent}- {lines[start][len(indent) + 2 :]}"
        else:
            lines.append(f"{indent}- {format_scalar(item, indent + '  ')}")


def format_scalar(value: Any, indent: str) -> str:
    """Format a scalar. A multi-line string becomes a block indented by ``indent``."""
    if isinstance(value, Verbatim):
        return str(value)
    if isinstance(value, str):
        return _format_string(value, indent)
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return _format_float(value)
    return str(value)


def _format_float(value: float) -> str:
    """Format a float as Go does: 1, 1000, 1e+06, -0."""
    if value != value:
        return ".nan"
    if value in (float("inf"), float("-inf")):
        return ".inf" if value > 0 else "-.inf"
    sign, digits, exponent = Decimal(repr(value)).normalize().as_tuple()
    text = "".join(map(str, digits))
    power = int(exponent) + len(text) - 1
    if -4 <= power < _EXPONENT_THRESHOLD or value == 0:
        return ("-" if sign else "") + f"{abs(Decimal(repr(value)).normalize()):f}"
    mantissa = text[0] + (f".{text[1:]}" if text[1:] else "")
    return f"{'-' if sign else ''}{mantissa}e{'-' if power < 0 else '+'}{abs(power):02}"


def _format_string(value: str, indent: str) -> str:
    if isinstance(value, Argument):
        return (
            value if (value in YAML_1_1_BOOLEANS or _BASE_60.fullmatch(value)) else _format_string(str(value), indent)
        )
    if len(value) <= _MAX_CACHED_LENGTH and "\n" not in value:
        return _format_short_string(value)
    return value if _SAFE_PLAIN.fullmatch(value) else _quote_as_needed(value, indent)


@lru_cache(maxsize=4096)
def _format_short_string(value: str) -> str:
    """Cached because keys and most short values repeat in every config."""
    return _quote_as_needed(value, "")


def _quote_as_needed(value: str, indent: str) -> str:
    if _BYTES.search(value):
        return f"!!binary {b64encode(value.encode(errors='surrogateescape')).decode()}"
    if "\n" in value:
        return _format_block(value, indent) if indent and _can_be_block(value) else _double_quote(value)
    if value in _RESERVED_WORDS or value in _INFINITE or _is_number(value):
        return _double_quote(value)
    if _is_plain(value):
        return value
    if _SPECIAL.search(value) or "\t" in value:
        return _double_quote(value)
    return "'" + value.replace("'", "''") + "'"


def _can_be_block(value: str) -> bool:
    """Return whether a literal block preserves the string. Unlike Talos, avoid blocks that start with whitespace."""
    start = value.lstrip("\n")[:1]
    return bool(start) and start not in " \t" and value[-1] != " " and " \n" not in value and not _SPECIAL.search(value)


def _format_block(value: str, indent: str) -> str:
    chomp = "-" if value[-1] != "\n" else "+" if value.endswith("\n\n") else ""
    rows = (value if chomp == "-" else value[:-1]).split("\n")
    return f"|{chomp}" + "".join(f"\n{indent}{row}" if row else "\n" for row in rows)


def _is_plain(value: str) -> bool:
    return not (
        _INDICATOR.match(value)
        or _INNER_INDICATOR.search(value)
        or value[0] == " "
        or value[-1] == " "
        or "\t" in value
        or _SPECIAL.search(value)
    )


def _is_number(value: str) -> bool:
    """Return whether a string could be read as a number or a date, by the rules of Talos's encoder."""
    digits = value.replace("_", "") if value[:1] in set("+-0123456789") else _DIGIT_SEPARATOR.sub("", value)
    if _INTEGER.fullmatch(digits):
        base = 0 if digits.lstrip("+-")[1:2].isalpha() else 8
        if abs(int(digits, base)) < 1 << 64:
            return True
    if _FLOAT.fullmatch(digits):
        return isfinite(float(digits))
    return bool(normalize_timestamp(digits) or _BASE_60.fullmatch(value))


def _double_quote(value: str) -> str:
    return '"' + "".join(map(_escape, value)) + '"'


def _escape(char: str) -> str:
    if char in _ESCAPES:
        return _ESCAPES[char]
    if not _SPECIAL.match(char):
        return char
    code = ord(char)
    return f"\\x{code:02X}" if code <= 0xFF else f"\\u{code:04X}" if code <= 0xFFFF else f"\\U{code:08X}"
