"""The parts that the reports and plans of several commands share: sections, diffs, findings, erasures and lists."""

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from talos_stacks.core.console.hints import DATA
from talos_stacks.core.console.terminal import colorize, print_json, print_progress, print_result
from talos_stacks.core.secrets.formats import URL_CREDENTIALS
from talos_stacks.findings import Finding, Location, format_path, plural
from talos_stacks.lifecycle.rollout.order import Batch
from talos_stacks.state.erasures import Descriptions, describe_erasures

ErasureLists = Mapping[str, Descriptions]
"""What each stack's update erases. The only key is "" if the output is about one stack."""


def finding_json(finding: Finding) -> dict[str, Any]:
    return {
        "check": finding.check or None,
        **location_json(finding.location),
        "value": finding.value or None,
        "message": finding.message,
        "hint": finding.hint,
    }


def location_json(location: Location) -> dict[str, Any]:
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


def format_erasures(lists: ErasureLists) -> list[str]:
    """Return the lines for a terminal. An update that is known to erase nothing has none."""
    lines = []
    for stack, descriptions in lists.items():
        if descriptions is None or descriptions:
            title, *rows = describe_erasures(descriptions, stack)
            lines += [colorize(title, "bold"), *rows]
    return lines


def leading_erasures(lists: ErasureLists) -> list[str]:
    """Return the same lines with a blank one, which sets them apart from the text that follows."""
    lines = format_erasures(lists)
    return [*lines, ""] if lines else []


def format_batches(batches: Sequence[Batch]) -> list[str]:
    """Return one line for each zone, after one for the nodes that ignore zones. A single node needs none."""
    if len(batches) == 1 and len(batches[0].nodes) == 1 and not batches[0].soak:
        return []
    return [
        f"batches{f' in zone {zone}' if zone else ''}: {' '.join(map(_format_batch, same_zone))}"
        for zone, same_zone in groupby(batches, lambda batch: batch.zone)
    ]


def _format_batch(batch: Batch) -> str:
    return f"[{', '.join(batch.nodes)}]" + (f" (soak {batch.soak} s)" if batch.soak else "")


POOL = "PoolLegacy"
_NOUNS = {"VmLegacy": "VM", POOL: "resource pool", "File": "boot image"}
"""The types of the Proxmox VE provider. The other providers use their platforms' own terms."""


def describe_kind(kind: str) -> str:
    """Return the noun for the last part of a type token."""
    return _NOUNS.get(kind, kind)
