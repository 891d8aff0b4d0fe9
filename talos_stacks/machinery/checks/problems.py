"""The collector for validation errors and warnings, and the checks that several areas share."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_interface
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

    def nested(self, title: str, path: Path | None = None) -> "Problems":
        """Return a collector for a nested section. It adds to the same lists and prefixes messages with ``title``.

        If ``path`` is omitted, the title is parsed as the path.
        """
        at = (*self.at, *(parse_path(title) if path is None else path))
        return Problems(self.release, self.errors, self.warnings, (*self.titles, title), self.document, at)

    def for_document(self, document: str) -> "Problems":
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
    if (text := values.get(key)) and (parse_go_duration(text) or 0) < seconds * 10**9:
        problems.error(key, f"must be at least {seconds}s")


def check_match(match: str | None, location: str, context: Context, problems: Problems) -> None:
    """Reject a missing or invalid CEL expression."""
    if not match:
        problems.error(location, "is missing; set it to a CEL expression")
    elif problem := expression_problem(match, context, problems.release):
        problems.error(f"{location}:", problem)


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
    if sum(map(_size, (*annotations, *annotations.values()))) > _ANNOTATIONS_LIMIT:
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


def _size(text: str) -> int:
    """Return the size of a string in bytes. A ``!!binary`` value may not be valid UTF-8."""
    return len(text.encode(errors="surrogateescape"))
