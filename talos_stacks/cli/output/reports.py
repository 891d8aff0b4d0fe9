"""The parts that the reports of several commands share: sections, diffs, findings and lists of checks."""

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.core.console.hints import DATA
from talos_stacks.core.console.terminal import colorize, print_json, print_progress, print_result
from talos_stacks.core.secrets.formats import URL_CREDENTIALS
from talos_stacks.findings import Finding, Location, format_path, plural


def finding_json(finding: Finding) -> dict[str, Any]:
    """Return a finding as JSON data."""
    return {
        "check": finding.check or None,
        **location_json(finding.location),
        "value": finding.value or None,
        "message": finding.message,
        "hint": finding.hint,
    }


def location_json(location: Location) -> dict[str, Any]:
    """Return a finding's location as JSON data."""
    return {"file": location.file or None, "line": location.line, "path": format_path(location.path) or None}


_COLORS = {"+": "green", "-": "red", "@": "dim"}


def diff_lines(before: bytes, after: bytes, *, context: int) -> Iterator[str]:
    """Yield the indented lines of a unified diff, without the credentials in URLs."""
    old, new = (content.decode(errors="replace").splitlines() for content in (before, after))
    diff = difflib.unified_diff(old, new, lineterm="", n=context)
    for line in list(diff)[2:]:
        text = re.sub(URL_CREDENTIALS, lambda login: f"{login[0].partition('://')[0]}://***@", line)
        yield f"{DATA}  {colorize(text, _COLORS[line[0]]) if line[0] in _COLORS else text}"


def section(heading: str, lines: Iterable[str]) -> Iterator[str]:
    """Yield a heading and its indented lines, or nothing if there are none."""
    if body := [f"  {line}" for line in lines]:
        yield from ("", colorize(heading, "yellow"), *body)


def counted(title: str, color: str, entries: Sequence[object]) -> Iterator[str]:
    """Yield a title with the number of entries, and then the indented entries, or nothing if there are none."""
    if entries:
        yield f"{colorize(title, color)}: {len(entries)}"
        yield from (f"  {entry}" for entry in entries)


def print_checks(descriptions: Mapping[str, str], output: str) -> None:
    """Print the id and the description of each check, as text or JSON."""
    if output == "json":
        print_json([{"check": check, "description": text} for check, text in descriptions.items()])
        return
    width = max(map(len, descriptions))
    for check, text in descriptions.items():
        print_result(f"{colorize(check.ljust(width), 'bold')}  {text}", hanging=width + 2)


def print_written(stack: str, files: Mapping[str, str], folder: Path) -> None:
    """Say that the files of a new stack were written, and what to do next."""
    print_progress(f"wrote {plural(len(files), 'file')} to {folder}; next: `talos-stacks check --stack {stack}`")
