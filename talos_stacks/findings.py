"""Findings (validation errors and warnings), and helpers that format their paths and values."""

from __future__ import annotations

import difflib
import json
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TypeAlias

Path: TypeAlias = tuple[str | int, ...]
"""The keys and indexes that lead to a value: ``("nodes", 2, "address")``."""

_PART = re.compile(r"[\w-]+")
_PLAIN = re.compile(r"[\w./:@%+*<>=,~$-]+")
_LONGEST = 64


class Nothing:
    """Stands for a value that must not be shown, or is not there: `show` gives no text for it."""


NOTHING = Nothing()


def written(path: Path) -> str:
    """Write a path the way people do: ``nodes[2].address``."""
    text = ""
    for part in path:
        if isinstance(part, int):
            text += f"[{part}]"
        else:
            text += ("." if text else "") + _text(part)
    return text


def path_of(text: str) -> Path:
    """Return the path that a program's author has written as text, of plain keys: ``machine.disks[0]``."""
    return tuple(int(part) if part.isdecimal() else part for part in _PART.findall(text))


LOGIN = r"https?://[^/@\s]+@|://[^/@\s:]+:[^/@\s]+@"
"""What logs in to a host in its URL, as a regular expression."""
_SECRET = re.compile(rf"AGE-SECRET-KEY-|{LOGIN}|[?&][\w.-]*(?:token|key|secret|password|signature|sig)=", re.IGNORECASE)
"""What is surely one, wherever somebody has put it: the identity of an age key, and what logs in with a URL."""


def show(value: object) -> str:
    """Write a value so that it can be recognised, in one short line, without what could be a secret."""
    match value:
        case Nothing():
            return ""
        case None:
            return "nothing"
        case bool():
            return "true" if value else "false"
        case str():
            if _SECRET.search(value):
                return "a text with a secret in it"
            return "a block of text" if "-----BEGIN" in value or "\n" in value.strip() else _text(value)
        case int() | float():
            return _number(value)
        case dict():
            return "a mapping"
        case list() | tuple() | set() | frozenset():
            return "a list"
        case _:
            return _text(str(value))


def nearest(name: str, known: Iterable[str], cutoff: float = 0.6) -> str:
    """Return the known name that ``name`` may have been meant to be; nothing where none is like it (0 to 1)."""
    return next(iter(difflib.get_close_matches(name[:100], tuple(known), n=1, cutoff=cutoff)), "")


def near(name: str, known: Iterable[str]) -> str:
    """Say what ``name`` could have been meant to be: `` (is it worker?)``, or nothing where nothing is like it."""
    close = nearest(name, known)
    return f" (is it {close}?)" if close else ""


def _number(value: float) -> str:
    try:
        return _text(str(value))
    except ValueError:  # Python refuses to write integers of more than 4300 digits.
        return "a very large number"


def _text(text: str) -> str:
    short = text if len(text) <= _LONGEST else text[: _LONGEST - 3] + "..."
    if _PLAIN.fullmatch(short) and short.isprintable():
        return short
    quoted = json.dumps(short, ensure_ascii=False)
    return "".join(char if char.isprintable() else f"\\u{ord(char):04x}" for char in quoted)


def mark(key: str) -> str:
    """What stands for a secret where its value is not known."""
    return f"<secret {key}>"


_NAMED = 3
"""How many nodes a line names."""


@dataclass(frozen=True)
class Place:
    """Where something is wrong: as much of it as is known."""

    file: str = ""
    """Below the project's folder: ``Pulumi.lab.yaml``, ``patches/all/20-network.yaml.j2``."""
    line: int | None = None
    """From 1."""
    path: Path = ()
    """Of the value, in the stack file's topology or in the document."""
    document: str = ""
    """The document of a machine configuration: ``v1alpha1``, ``UserVolumeConfig/data``; none in a stack file."""
    nodes: tuple[str, ...] = ()
    """The names of the nodes whose configuration it is; none where it is no node's own."""

    @property
    def is_in_a_stack_file(self) -> bool:
        """Whether it is a value of a stack file, which is no document of a machine configuration."""
        return bool(self.path) and not self.document

    def __str__(self) -> str:
        """``nodes[2].address``; of a configuration ``patches/all/20-network.yaml.j2:3 (worker-01)``, with no path."""
        file = self.file if self.line is None else f"{self.file}:{self.line}"
        if self.is_in_a_stack_file:
            return f"{file}: {written(self.path)}" if file else written(self.path)
        return f"{file or 'machine configuration'}{f' ({_few(self.nodes)})' if self.nodes else ''}"


@dataclass(frozen=True)
class Finding:
    """One thing that is wrong, or that is worth a second look, where, and what to do about it.

    ``str()`` gives the line a person reads. No finding holds a secret, a whole document or a block of text.
    """

    place: Place
    message: str
    """What is wrong, with the value in it where that helps."""
    cure: str
    value: str = ""
    """The value alone, as text; empty where it is not there or must not be shown."""
    check: str = ""
    """The id of the check that says it, which a waiver names; empty where it cannot be waived."""
    also: tuple[Path, ...] = ()
    """More places that it rests on, such as the other one of two values that do not go together."""

    @classmethod
    def at(cls, path: Path, value: object, message: str, cure: str, also: tuple[Path, ...] = ()) -> Finding:
        """Return what is wrong with a value of a stack file's topology; ``message`` goes on after the value."""
        shown = show(value)
        place = Place(path=path or ("cluster",))
        return cls(place, f"{shown} {message}" if shown else message, cure, value=shown, also=also)

    def __str__(self) -> str:
        """One line, with the place first as editors and compilers write it, and the check last."""
        return f"{self.place}: {self.message}; {self.cure}{f' [{self.check}]' if self.check else ''}"


class FindingsError(ValueError):
    """Everything that is wrong, all at once; ``str()`` has one line for each, and none twice."""

    def __init__(self, findings: Iterable[Finding]) -> None:
        """Take the findings in the order in which they are to be read."""
        self.findings = tuple(findings)
        super().__init__("\n".join(self.lines))

    @property
    def lines(self) -> tuple[str, ...]:
        """One for each finding."""
        return tuple(dict.fromkeys(map(str, self.findings)))


def said_once(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the findings, where those that differ in nothing that is said but the node become one with all nodes."""
    alike: dict[Finding, list[Finding]] = {}
    for each in findings:
        alike.setdefault(replace(each, place=Place(each.place.file, each.place.line)), []).append(each)
    return tuple(map(_together, alike.values()))


def _together(findings: list[Finding]) -> Finding:
    nodes = dict.fromkeys(node for each in findings for node in each.place.nodes)
    return replace(findings[0], place=replace(findings[0].place, nodes=tuple(nodes)))


def _few(names: tuple[str, ...]) -> str:
    more = f" and {len(names) - _NAMED + 1} more" if len(names) > _NAMED else ""
    return ", ".join(names[: _NAMED - 1] if more else names) + more
