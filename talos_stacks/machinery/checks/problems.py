"""The collector for validation errors and warnings, and the checks that several areas share."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_interface, ip_network
from posixpath import normpath
from typing import Any

from talos_stacks.findings import Path, parse_path
from talos_stacks.machinery.cel.checker import Context, expression_problem
from talos_stacks.machinery.errors import ConfigProblem
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import get

Values = Mapping[str, Any]

_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_NAME = re.compile(r"([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]")
_DNS = re.compile(r"[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62}(\.[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62})*[._]?")
TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_RESERVED = ("talos.dev/owned-labels", "talos.dev/owned-annotations", "talos.dev/owned-taints")
_ANNOTATIONS_LIMIT = 256 * 1024
_NAME_LIMIT = 63
_HIGHEST_ID = 2**32 - 2


@dataclass
class Problems:
    """Collects errors and warnings in the order in which they are found.

    A message is ``titles``, a location, an optional quoted value and the problem. The location is a field path relative
    to ``at`` in ``document``, optionally followed by a colon and more text. For a message that does not start with a
    field path, pass an empty location and give the path separately. ``release`` is the node's Talos release.
    """

    release: Release
    errors: list[ConfigProblem] = field(default_factory=list)
    warnings: list[ConfigProblem] = field(default_factory=list)
    titles: tuple[str, ...] = ()
    document: str = ""
    at: Path = ()

    def error(self, location: str, message: str, *path: str | int, value: str | None = None) -> None:
        """Record an error, for which Talos rejects the config."""
        self.errors.append(self._problem(location, message, path, value))

    def warn(self, location: str, message: str, *path: str | int, value: str | None = None) -> None:
        """Record a warning, with which Talos still accepts the config."""
        self.warnings.append(self._problem(location, message, path, value))

    def nested(self, title: str, path: Path | None = None) -> Problems:
        """Return a collector for a nested section. It adds to the same lists and prefixes messages with ``title``.

        If ``path`` is omitted, the title is parsed as the path.
        """
        at = (*self.at, *(parse_path(title) if path is None else path))
        return Problems(self.release, self.errors, self.warnings, (*self.titles, title), self.document, at)

    def for_document(self, document: str) -> Problems:
        """Return a collector for another document. It adds to the same lists."""
        return Problems(self.release, self.errors, self.warnings, (document,), document)

    def _problem(self, location: str, message: str, path: Path, value: str | None) -> ConfigProblem:
        quoted = "" if value is None else f'"{value}"'
        text = ": ".join((*self.titles, " ".join(filter(None, (location, quoted, message)))))
        return ConfigProblem(
            text,
            (*self.at, *(path or parse_path(location.partition(":")[0]))),
            document=self.document,
            value=value or "",
            subject=self.titles[0] if self.titles else "",
        )


def require_fields(*locations: str) -> Callable[[Values, Problems], None]:
    """Return a check that the given fields are set, such as "name" or "issuer.issuerURL"."""

    def check(values: Values, problems: Problems) -> None:
        for location in locations:
            if not get(values, *location.split(".")):
                problems.error(location, "is missing")

    return check


require_name = require_fields("name")


def check_not_negative(values: Values, problems: Problems, *keys: str) -> None:
    """Reject negative durations and numbers."""
    for key in keys:
        if str(values.get(key, "")).startswith("-"):
            problems.error(key, "must not be negative")


def check_at_least(values: Values, problems: Problems, key: str, seconds: int) -> None:
    """Reject a duration that is set and shorter than ``seconds``."""
    if (text := values.get(key)) and nanoseconds_of(text) < seconds * 10**9:
        problems.error(key, f"must be at least {seconds}s")


def check_ids(values: Values, problems: Problems, *keys: str) -> None:
    """Reject a user or group ID that Linux reserves."""
    for key in keys:
        if values.get(key, 0) > _HIGHEST_ID:
            problems.error(key, f"must be at most {_HIGHEST_ID}")


def check_unique(items: Sequence[Values], location: str, key: str, problems: Problems) -> None:
    """Reject the items of a list that repeat the value of a key."""
    values = [item.get(key) for item in items]
    for index, value in enumerate(values):
        if value and value in values[:index]:
            problems.error(f"{location}[{index}].{key}", "is used twice", value=str(value))


def check_hypervisor_name(values: Values, key: str, problems: Problems) -> None:
    if not re.fullmatch(f"[A-Za-z0-9-]{{1,{_NAME_LIMIT}}}", values.get(key, "")):
        problems.error(key, f"must be 1 to {_NAME_LIMIT} letters, digits and hyphens")


def check_match(match: str | None, location: str, context: Context, problems: Problems) -> None:
    """Reject a missing or invalid CEL expression."""
    if not match:
        problems.error(location, "is missing; set it to a CEL expression")
    elif problem := expression_problem(match, context, problems.release):
        problems.error(f"{location}:", problem)


def nanoseconds_of(duration: str) -> int:
    """Return the length of a decoded duration, which is an empty string if it is zero."""
    return parse_go_duration(duration) or 0


def millicores_of(text: str) -> int:
    """Return the number in a CPU limit such as ``1500m``, or 0 if the limit is invalid."""
    match = re.fullmatch("0*([0-9]{1,20})m", text)
    return int(match[1]) if match and int(match[1]) < 2**64 else 0


def clean_path(path: str) -> str:
    """Normalize a path as Go does. Python would keep two leading slashes."""
    return normpath(re.sub("^/+", "/", path))


def has_blank(name: str) -> bool:
    """Return whether a name has a space or an ASCII control character."""
    return bool(re.search(r"[\x00- \x7f]", name))


def ptp_device_problem(path: str) -> str:
    return "" if re.fullmatch("/dev/ptp[^/]*", path) else "must be a PTP device, such as /dev/ptp0"


def is_address(text: str, *, zone: bool = False) -> bool:
    """Return whether a string is an IP address without a prefix length. ``zone`` allows an IPv6 zone."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return zone or "%" not in text


def is_prefix(text: str) -> bool:
    """Return whether a string is an IP address with a prefix length."""
    _, slash, bits = text.partition("/")
    if not slash or not re.fullmatch(r"0|[1-9][0-9]{0,2}", bits) or "%" in text:
        return False
    try:
        ip_interface(text)
    except ValueError:
        return False
    return True


def is_subnet(prefix: str) -> bool:
    """Return whether a prefix has no host bits."""
    try:
        return bool(ip_network(prefix))
    except ValueError:
        return False


def is_subnet_filter(text: str) -> bool:
    """Return whether a string is a subnet or an IP address, optionally negated with ``!``."""
    bare = text.removeprefix("!")
    return is_prefix(bare) or is_address(bare)


def has_port(text: str) -> bool:
    host, colon, _ = text.rpartition(":")
    return bool(colon and (":" not in host or (host.startswith("[") and host.endswith("]"))))


def is_subdomain(name: str) -> bool:
    """Return whether a name is a DNS subdomain name, as most Kubernetes objects require."""
    return len(name) <= 253 and bool(_SUBDOMAIN.fullmatch(name))


def label_key_problem(key: str) -> str:
    prefix, slash, name = key.rpartition("/")
    if "/" in prefix:
        return "has more than one slash"
    if slash and not is_subdomain(prefix):
        return "must have a DNS subdomain as its prefix"
    if not name or len(name) > _NAME_LIMIT or not _NAME.fullmatch(name):
        return f"must have a name of 1 to {_NAME_LIMIT} letters, digits, -, _ and ."
    return ""


def _value_problem(value: str) -> str:
    if not value or (len(value) <= _NAME_LIMIT and _NAME.fullmatch(value)):
        return ""
    return f"must be at most {_NAME_LIMIT} letters, digits, -, _ and ."


def check_labels(location: str, labels: dict[str, str], problems: Problems) -> None:
    for key in sorted(labels):
        for text, problem in ((key, label_key_problem(key)), (labels[key], _value_problem(labels[key]))):
            if problem:
                problems.error(f"{location}:", problem, value=text)


def check_annotations(location: str, annotations: dict[str, str], problems: Problems) -> None:
    for key in sorted(annotations):
        if problem := label_key_problem(key):
            problems.error(f"{location}:", problem, value=key)
        if key in _RESERVED:
            problems.error(f"{location}:", f"{key} is reserved by Talos")
    if sum(map(size_of, (*annotations, *annotations.values()))) > _ANNOTATIONS_LIMIT:
        problems.error(f"{location}:", f"their total size exceeds {_ANNOTATIONS_LIMIT} bytes")


def check_taints(location: str, taints: dict[str, str], problems: Problems) -> None:
    """Check the taints of a node, written as ``key: value:effect`` or ``key: effect``."""
    for key in sorted(taints):
        value, colon, effect = taints[key].partition(":")
        effect = effect if colon else value
        if problem := label_key_problem(key):
            problems.error(f"{location}:", problem, value=key)
        elif effect not in TAINT_EFFECTS:
            problems.error(
                f"{location}: the effect", f"of {key} must be one of {', '.join(TAINT_EFFECTS)}", value=effect
            )
        elif colon and (problem := _value_problem(value)):
            problems.error(f"{location}:", problem, value=value)


def is_dns_name(name: str) -> bool:
    return bool(name and len(name) - name.count(".") <= 255 and _DNS.fullmatch(name))


def size_of(text: str) -> int:
    """Return the size of a string in bytes. A ``!!binary`` value may not be valid UTF-8."""
    return len(text.encode(errors="surrogateescape"))
