"""Findings (validation errors and warnings), and helpers that format their paths and values."""

import difflib
import json
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import override

from talos_stacks.core.secrets.formats import has_credential
lazy from talos_stacks.core.secrets.public import without_url_tokens

type Path = tuple[str | int, ...]
"""The keys and indexes that lead to a value, such as ``("nodes", 2, "address")``."""

_PART = re.compile(r"[\w-]+")
_PLAIN = re.compile(r"[\w./:@%+*<>=,~$-]+")
_MAX_LENGTH = 64


class Nothing:
    """A value that is absent or must not be shown. `show` returns an empty string for it."""


NOTHING = Nothing()


def format_path(path: Path) -> str:
    """Format a path as ``nodes[2].address``."""
    text = ""
    for part in path:
        if isinstance(part, int):
            text += f"[{part}]"
        else:
            text += ("." if text else "") + _text(part)
    return text


def parse_path(text: str) -> Path:
    """Parse a path of plain keys, such as ``machine.disks[0]``. It is meant for constants, not for user input."""
    return tuple(int(part) if part.isdecimal() else part for part in _PART.findall(text))


def show(value: object) -> str:
    """Format a value for a message: one short line, with anything that could be a secret left out."""
    match value:
        case Nothing():
            return ""
        case None:
            return "nothing"
        case bool():
            return "true" if value else "false"
        case str():
            if "-----BEGIN" in value or "\n" in value.strip():
                return "a block of text"
            return "a string that contains a secret" if has_credential(value) else _text(without_url_tokens(value))
        case int() | float():
            return _number(value)
        case dict():
            return "a mapping"
        case list() | tuple() | set() | frozenset():
            return "a list"
        case _:
            return _text(str(value))


def nearest(name: str, known: Iterable[str], cutoff: float = 0.6) -> str:
    """Return the known name closest to ``name``, or "" if none reaches the similarity ``cutoff`` (0 to 1)."""
    return next(iter(difflib.get_close_matches(name[:100], tuple(known), n=1, cutoff=cutoff)), "")


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Return the suggestion `` (did you mean "worker"?)``, or "" if no known name is similar."""
    suggestion = nearest(name, known)
    return f' (did you mean "{suggestion}"?)' if suggestion else ""


def _number(value: float) -> str:
    try:
        return _text(str(value))
    except ValueError:  # Python refuses to write integers of more than 4300 digits.
        return "a very large number"


def _text(text: str) -> str:
    short = text if len(text) <= _MAX_LENGTH else text[: _MAX_LENGTH - 3] + "..."
    if _PLAIN.fullmatch(short) and short.isprintable():
        return short
    quoted = json.dumps(short, ensure_ascii=False)
    return "".join(char if char.isprintable() else f"\\u{ord(char):04x}" for char in quoted)


def secret_placeholder(key: str) -> str:
    """Return the placeholder for a secret whose value is not known."""
    return f"<secret {key}>"


@dataclass(frozen=True)
class Location:
    """The location of a finding. Parts that are unknown stay empty."""

    file: str = ""
    """The path relative to the project, such as ``Pulumi.lab.yaml`` or ``patches/all/20-network.yaml.j2``."""
    line: int | None = None
    """The line number, starting at 1."""
    path: Path = ()
    """The path of the value in the stack file's topology, or in ``document``."""
    document: str = ""
    """The machine config document, such as ``v1alpha1`` or ``UserVolumeConfig/data``. Empty for a stack file."""
    nodes: tuple[str, ...] = ()
    """The nodes whose machine config is affected. Empty if the finding is not specific to a node."""

    @property
    def is_in_stack_file(self) -> bool:
        """Whether this is a value in a stack file rather than in a machine config."""
        return bool(self.path) and not self.document

    @override
    def __str__(self) -> str:
        """Return ``nodes[2].address`` for a stack file, ``patches/all/20-network.yaml.j2:3 (w1)`` for a patch."""
        file = self.file if self.line is None else f"{self.file}:{self.line}"
        if self.is_in_stack_file:
            return f"{file}: {format_path(self.path)}" if file else format_path(self.path)
        nodes = f" ({join_names(self.nodes, limit=3, conjunction='')})" if self.nodes else ""
        return f"{file or 'machine configuration'}{nodes}"


class Severity(StrEnum):
    """What a finding means for the next step, from the most severe to the least."""

    ERROR = "error"
    UNKNOWN = "unknown"
    """It cannot be decided without more evidence, so it blocks like an error."""
    WARNING = "warning"
    PASSED = "passed"
    """A check has found nothing. Only `doctor` lists these."""


@dataclass(frozen=True)
class Finding:
    """An error or warning, with its location and a hint on how to fix it.

    ``str()`` returns the line that the user reads. A finding never contains a secret, a document or a block of text.
    """

    location: Location
    message: str
    """The problem, including the value where that helps."""
    hint: str
    value: str = ""
    """The value as text. Empty if it is absent or must not be shown."""
    check: str = ""
    """The id of the reporting check, which a waiver can name. Empty if the finding cannot be waived."""
    also: tuple[Path, ...] = ()
    """Other paths that the finding depends on, such as the second of two conflicting values, or a document's title."""
    is_fatal: bool = False
    """Whether a component cannot start or a node cannot boot, so that no running cluster has this problem."""
    is_secret_image: bool = False
    """Whether the problem is a secret in the image of a Kubernetes component."""
    blocks_if_new: bool = False
    """Whether this warning is an error, unless the deployed cluster has it too. ``KnownFindings`` decides that."""
    is_guess: bool = False
    """Whether the config may well work, so that the finding stays a warning although its check also rejects."""
    severity: Severity = Severity.ERROR
    """Set where one list has several severities. Validation has one list for errors and one for warnings instead."""
    subject: str = ""
    """The object or node of a kubeadm cluster that a waiver can be limited to."""

    @classmethod
    def at(cls, path: Path, value: object, message: str, hint: str, also: tuple[Path, ...] = ()) -> Finding:
        """Create a finding for a value in the stack file's topology. ``message`` is printed after the value."""
        shown = show(value)
        message, hint = without_url_tokens(message), without_url_tokens(hint)
        location = Location(path=path or ("cluster",))
        return cls(location, f"{shown} {message}" if shown else message, hint, value=shown, also=also)

    @override
    def __str__(self) -> str:
        """Return one line: the location first, as compilers print it, and the check id last."""
        return f"{self.location}: {self.message}; {self.hint}{f' [{self.check}]' if self.check else ''}"


class FindingsError(ValueError):
    """All errors at once. ``str()`` has one line per distinct finding."""

    def __init__(self, findings: Iterable[Finding]) -> None:
        self.findings = tuple(findings)
        super().__init__("\n".join(self.lines))

    @property
    def lines(self) -> tuple[str, ...]:
        """The distinct findings as text, in their original order."""
        return tuple(dict.fromkeys(map(str, self.findings)))


def merge_by_node(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Merge findings that differ only in the node into one finding that names all of those nodes."""
    groups: dict[Finding, list[Finding]] = {}
    for finding in findings:
        location = finding.location
        # A finding about the stack file gets its line only later, so its path tells it from the others.
        is_about_key = location.is_in_stack_file and not location.nodes
        without_nodes = finding if is_about_key else replace(finding, location=Location(location.file, location.line))
        groups.setdefault(without_nodes, []).append(finding)
    return tuple(map(_merge, groups.values()))


def _merge(findings: list[Finding]) -> Finding:
    nodes = dict.fromkeys(node for finding in findings for node in finding.location.nodes)
    return replace(findings[0], location=replace(findings[0].location, nodes=tuple(nodes)))


def join_names(names: Iterable[object], *, limit: int | None = None, conjunction: str = "and") -> str:
    """Return ``a, b and c``, or ``a, b and 3 more`` if there are more than ``limit`` names.

    An empty ``conjunction`` separates the last name with a comma too.
    """
    texts = [str(name) for name in names]
    if limit is not None and len(texts) > limit:
        shown = max(limit - 1, 1)
        return f"{', '.join(texts[:shown])} and {len(texts) - shown} more"
    if len(texts) < 2 or not conjunction:
        return ", ".join(texts)
    return f"{', '.join(texts[:-1])} {conjunction} {texts[-1]}"


def plural(count: int, noun: str, plural_form: str = "") -> str:
    """Return ``1 node`` or ``3 nodes``. Pass ``plural_form`` for an irregular noun."""
    return f"{count} {noun if count == 1 else plural_form or f'{noun}s'}"
