"""Parse and format durations, byte sizes, IP addresses and URLs as Talos's Go libraries do."""

import re
from dataclasses import dataclass, fields, replace
from decimal import Decimal
from fnmatch import fnmatchcase
from functools import lru_cache
from ipaddress import IPv6Address, ip_address
from urllib.parse import quote, unquote

_UNITS = {"ns": 1, "us": 10**3, "µs": 10**3, "μs": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
_PART = re.compile(r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h)")

# The characters that each part leaves unescaped, in addition to letters, digits and `-_.~`.
_PATH = "$&+,/:;=@"
_FRAGMENT = "$&+,/:;=?@!()*"
_USER = "$&+,;="
_HOST = "!$&'()*+,;=:[]<>\""
# The characters that may be unescaped in a part whose original escaping is preserved.
_VALID_IN_RAW = "!$&'()*+,;=:@[]%"
_ESCAPED = re.compile("%[0-9A-Fa-f]{2}")


def parse_go_duration(text: str) -> int | None:
    """Parse a duration such as 1h15m30.5s into nanoseconds. Return None if it is invalid."""
    if text in ("0", "+0", "-0"):
        return 0
    sign, body = (-1 if text[:1] == "-" else 1), text.lstrip("+-") if text[:1] in "+-" else text
    if not body or not re.fullmatch(f"(?:{_PART.pattern})+", body):
        return None
    nanoseconds = int(sum(Decimal(number) * _UNITS[unit] for number, unit in _PART.findall(body)))
    return sign * nanoseconds if nanoseconds < 2**63 + (sign < 0) else None


def format_go_duration(nanoseconds: int) -> str:
    """Format a duration as Go does: 1h15m0s, 1.5s, 100ms."""
    if not nanoseconds:
        return "0s"
    sign, magnitude = ("-" if nanoseconds < 0 else ""), abs(nanoseconds)
    if magnitude < 10**9:
        unit = next(name for name in ("ms", "µs", "ns") if magnitude >= _UNITS[name])
        return f"{sign}{_trim(Decimal(magnitude) / _UNITS[unit])}{unit}"
    minutes, rest = divmod(magnitude, _UNITS["m"])
    hours, minutes = divmod(minutes, 60)
    seconds = f"{_trim(Decimal(rest) / 10**9)}s"
    return sign + (f"{hours}h{minutes}m{seconds}" if hours else f"{minutes}m{seconds}" if minutes else seconds)


def _trim(number: Decimal) -> str:
    text = f"{number:f}"
    return text.rstrip("0").rstrip(".") if "." in text else text


_SIZES = {"": 1, "b": 1} | {
    name: base**power
    for power, letter in enumerate("kmgtpe", 1)
    for base, names in ((1000, (letter, letter + "b")), (1024, (letter + "i", letter + "ib")))
    for name in names
}


def parse_byte_size(text: str) -> int:
    """Parse a size such as "50GiB", "100 MB" or "1,024" into bytes. Raises ValueError if it is invalid."""
    match = re.fullmatch(r"([0-9.,]+)\s*([A-Za-z]*)\s*", text)
    factor = _SIZES.get(match[2].lower()) if match else None
    number = match[1].replace(",", "") if match else ""
    if factor is None or not re.fullmatch(r"[0-9]+(?:\.[0-9]*)?|\.[0-9]+", number):
        raise ValueError("a size such as 50GiB")
    size = float(number) * factor
    if size >= 2**64:
        raise ValueError("a size such as 50GiB")
    return int(size)


def format_address(text: str) -> str:
    """Format an IP address as Go does. Raises ValueError if it is invalid."""
    address = ip_address(text)
    mapped = getattr(address, "ipv4_mapped", None)
    zone = text.partition("%")[2]
    return f"::ffff:{mapped}{f'%{zone}' if zone else ''}" if mapped else str(address)


def matches_glob(pattern: str, text: str) -> bool:
    """Match as ryanuber/go-glob does, which Talos's selectors use: ``*`` is the only wildcard."""
    return fnmatchcase(text, re.sub(r"[?\[]", r"[\g<0>]", pattern))


@dataclass(frozen=True)
class Url:
    """The parts of a URL. All are unescaped except ``user``, which also includes its ``@``.

    ``raw_path`` and ``raw_fragment`` hold the original text if it is escaped differently from Go's default.
    """

    scheme: str = ""
    opaque: str = ""
    user: str = ""
    host: str = ""
    path: str = ""
    fragment: str = ""
    query: str = ""
    raw_path: str = ""
    raw_fragment: str = ""
    force_query: bool = False
    """Whether the URL ends with ``?`` and an empty query."""
    omit_host: bool = False
    """Whether the ``//`` before the host is omitted."""

    @property
    def text(self) -> str:
        """The URL formatted as Go formats it."""
        before = f"{self.scheme}:" if self.scheme else ""
        mark = "?" if self.force_query or self.query else ""
        after = (
            mark + self.query + (f"#{_escape(self.fragment, self.raw_fragment, _FRAGMENT)}" if self.fragment else "")
        )
        if self.opaque:
            return before + self.opaque + after
        authority = self.user + _quote(self.host, _HOST)
        if authority or (self.scheme and not self.omit_host and self.path):
            before += f"//{authority}"
        path = "*" if self.path == "*" else _escape(self.path, self.raw_path, _PATH)
        if self.host and path and not path.startswith("/"):
            path = f"/{path}"
        elif not before and ":" in path.partition("/")[0]:
            path = f"./{path}"
        return before + path + after

    @property
    def hostname(self) -> str:
        """The host without its port and brackets."""
        host = re.sub(r":[0-9]*\Z", "", self.host)
        return host[1:-1] if host.startswith("[") and host.endswith("]") else host

    @property
    def port(self) -> str:
        match = re.search(r":([0-9]*)\Z", self.host)
        return match[1] if match else ""

    def merged(self, other: Url) -> Url:
        """Return a copy in which every part that ``other`` sets is overridden."""
        parts = {part.name: getattr(other, part.name) or getattr(self, part.name) for part in fields(self)}
        return replace(Url(**parts), force_query=other.force_query, omit_host=other.omit_host)


@lru_cache(maxsize=256)
def parse_go_url(text: str) -> Url:
    """Parse a URL. Raises ValueError if Go would reject it."""
    rest, _, fragment = text.partition("#")
    if re.search(r"[\x00-\x1f\x7f]", rest):
        raise ValueError("a URL without control characters")
    scheme = ""
    if match := re.match(r"([A-Za-z][A-Za-z0-9+.-]*):", rest):
        scheme, rest = match[1].lower(), rest[match.end() :]
    elif rest.startswith(":"):
        raise ValueError("a URL with a scheme")
    force_query = rest.endswith("?") and rest.count("?") == 1
    rest, _, query = rest.partition("?")
    opaque = user = host = ""
    omit_host = False
    if scheme and not rest.startswith("/"):
        opaque, rest = rest, ""
    elif not rest.startswith("/") and ":" in rest.partition("/")[0]:
        raise ValueError("a URL with a scheme")
    elif rest.startswith("//") and (scheme or not rest.startswith("///")):
        authority, slash, path = rest[2:].partition("/")
        before, at, host = authority.rpartition("@")
        user, host, rest = _parse_user(before) + at, _parse_host(scheme, host), slash + path
    else:
        omit_host = bool(scheme)
    path, raw_path = _unescape(rest), _raw(rest, _PATH)
    fragment, raw_fragment = _unescape(fragment), _raw(fragment, _FRAGMENT)
    return Url(scheme, opaque, user, host, path, fragment, query, raw_path, raw_fragment, force_query, omit_host)


def _quote(text: str, safe: str) -> str:
    return quote(text, safe, errors="surrogateescape")


def _unescape(text: str) -> str:
    if "%" in _ESCAPED.sub("", text):
        raise ValueError("a URL with valid percent escapes")
    return unquote(text, errors="surrogateescape")


def _raw(text: str, safe: str) -> str:
    return "" if _quote(_unescape(text), safe) == text else text


def _escape(text: str, raw: str, safe: str) -> str:
    """Return the original escaping if it is valid and still decodes to ``text``, otherwise Go's default escaping."""
    is_raw_valid = raw and _quote(raw, safe + _VALID_IN_RAW) == raw and _unescape(raw) == text
    return raw if is_raw_valid else _quote(text, safe)


def _parse_user(text: str) -> str:
    if re.search(r"[^A-Za-z0-9._:~!$&'()*+,;=%@-]", text):
        raise ValueError("a URL with a valid user")
    return ":".join(_quote(_unescape(part), _USER) for part in text.split(":", 1))


def _parse_host(scheme: str, host: str) -> str:
    if host.startswith("[") and "[" not in host[1:]:
        name, _, rest = host[1:].rpartition("]")
        _check_ipv6_literal(name, rest)
        return f"[{unquote(name)}]{rest}"
    name, colon, port = host.partition(":") if scheme in ("http", "https") else host.rpartition(":")
    if "[" in host or (colon and not re.fullmatch("[0-9]*", port)):
        raise ValueError("a URL with a valid host and port")
    bare = _ESCAPED.sub("", host)
    unescaped = unquote(host, errors="surrogateescape")
    ascii_escapes = re.search("%(?!25)[0-7]", host)
    if "%" in bare or ascii_escapes or re.search(r"[\x00-\x20#%/?@\\^`{|}\x7f]", bare):
        raise ValueError("a URL with a valid host and port")
    return unescaped


def _check_ipv6_literal(name: str, rest: str) -> None:
    """Check a bracketed IPv6 address and the port after it."""
    try:
        IPv6Address(_unescape(name))
    except ValueError:
        raise ValueError("a URL with a valid host") from None
    if not re.fullmatch("(?::[0-9]*)?", rest) or ("%" in name and "%25" not in name):
        raise ValueError("a URL with a valid host")
