"""What checks find, and the small checks that many of them need."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_interface
from typing import Any

from talos_stacks.findings import Path, path_of
from talos_stacks.machinery.cel.checker import Context, expression_problem
from talos_stacks.machinery.go_formats import duration
from talos_stacks.machinery.problems import Problem
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import get

Values = Mapping[str, Any]


@dataclass
class Problems:
    """Errors and warnings, in the order found; `prefix` stands before each, `release` is the machine's.

    A sentence begins with the place that it is about, from `at` in `document` on, and perhaps words behind a colon, and
    goes on with the value in quotes where one is given. Where it cannot, the place is empty and `path` leads there.
    """

    release: Release
    errors: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    prefix: str = ""
    document: str = ""
    at: Path = ()

    def error(self, place: str, message: str, *path: str | int, value: str | None = None) -> None:
        """Note what the machine refuses."""
        self.errors.append(self._problem(place, message, path, value))

    def warn(self, place: str, message: str, *path: str | int, value: str | None = None) -> None:
        """Note what the machine takes with a warning."""
        self.warnings.append(self._problem(place, message, path, value))

    def under(self, title: str, path: Path | None = None) -> "Problems":
        """Return problems that go into these, with a title before each, and about places further in.

        Without a path the title is one.
        """
        at = (*self.at, *(path_of(title) if path is None else path))
        return Problems(self.release, self.errors, self.warnings, f"{self.prefix}{title}: ", self.document, at)

    def of(self, document: str) -> "Problems":
        """Return problems that go into these and are about another document."""
        return Problems(self.release, self.errors, self.warnings, f"{document}: ", document)

    def _problem(self, place: str, message: str, path: Path, value: str | None) -> Problem:
        quoted = "" if value is None else f'"{value}"'
        said = self.prefix + " ".join(filter(None, (place, quoted, message)))
        return Problem(
            said, (*self.at, *(path or path_of(place.partition(":")[0]))), document=self.document, value=value or ""
        )


def needs(*places: str) -> Callable[[Values, Problems], None]:
    """Return the check that some fields of a document are there: `needs("name", "issuer.issuerURL")`."""

    def check(values: Values, problems: Problems) -> None:
        for place in places:
            if not get(values, *place.split(".")):
                problems.error(place, "is missing")

    return check


def check_not_negative(values: Values, problems: Problems, *keys: str) -> None:
    """Refuse durations and numbers below zero."""
    for key in keys:
        if str(values.get(key, "")).startswith("-"):
            problems.error(key, "must not be negative")


def check_at_least(values: Values, problems: Problems, key: str, seconds: int) -> None:
    """Refuse a duration that is set and shorter."""
    if (text := values.get(key)) and (duration(text) or 0) < seconds * 10**9:
        problems.error(key, f"must be at least {seconds}s")


def check_match(match: str | None, place: str, context: Context, problems: Problems) -> None:
    """Refuse an expression that is missing or that a machine cannot use."""
    if not match:
        problems.error(place, "is missing: say which")
    elif problem := expression_problem(match, context, problems.release):
        problems.error(f"{place}:", problem)


def is_address(text: str, *, zone: bool = False) -> bool:
    """Tell whether a text is an IP address without a prefix, and without a zone unless that is allowed."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return zone or "%" not in text


def is_prefix(text: str) -> bool:
    """Tell whether a text is an IP address with a prefix length."""
    _, slash, bits = text.partition("/")
    if not slash or not re.fullmatch(r"0|[1-9][0-9]{0,2}", bits) or "%" in text:
        return False
    try:
        ip_interface(text)
    except ValueError:
        return False
    return True


def is_subnet_filter(text: str) -> bool:
    """Tell whether a text is a subnet or an address, perhaps with `!` before it."""
    bare = text.removeprefix("!")
    return is_prefix(bare) or is_address(bare)


def has_port(text: str) -> bool:
    """Tell whether a text is a host and a port."""
    host, colon, port = text.rpartition(":")
    return bool(colon and port is not None and (":" not in host or (host.startswith("[") and host.endswith("]"))))
