"""The content of the report, and its rendering."""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from talos_stacks.cli.output.html_report.timeline import Lane, Timeline
from talos_stacks.core.secrets.masking import mask
from talos_stacks.state.erasures import Descriptions, erasure_title


@dataclass(frozen=True)
class Group:
    """Nodes that have identical changes."""

    machines: tuple[str, ...]
    changes: tuple[Mapping[str, Any], ...]
    """Each has ``path``, ``kind``, ``secret``, ``cause`` (file and line), and ``old`` and ``new`` unless redacted."""
    only: str | None = None
    """``old`` or ``new`` if the nodes exist on that side only."""


def grouped(nodes: Iterable[Mapping[str, Any]]) -> tuple[Group, ...]:
    """Return the nodes that differ, grouped by their changes."""
    groups: dict[str, list[Mapping[str, Any]]] = {}
    for node in nodes:
        if node["only"] or node["changes"]:
            groups.setdefault(json.dumps([node["only"], node["changes"]]), []).append(node)
    return tuple(
        Group(tuple(node["node"] for node in members), tuple(members[0]["changes"]), members[0]["only"])
        for members in groups.values()
    )


@dataclass(frozen=True)
class Figure:
    """A key figure. ``tone`` is "", or "caution" or "bad" if the figure needs the reader's attention."""

    name: str
    value: str
    note: str = ""
    tone: str = ""


@dataclass(frozen=True)
class Page:
    """The content of a report. Empty sections are omitted."""

    about: str
    """The subject of the report, and when it was created."""
    is_well: bool
    verdict: str
    cluster: Mapping[str, Any]
    """The topology, as `talos-stacks draw --output json` prints it. Only its ``name`` is required."""
    states: Mapping[str, str] = field(default_factory=dict)
    """Each node's stage, by name. Nodes that are not running are highlighted."""
    findings: Sequence[str] = ()
    changes: Sequence[Group] = ()
    compared: str = ""
    """A description of what the changes are relative to."""
    lanes: Sequence[Lane] = ()
    unit: str = ""
    """A description of the timeline's time scale."""
    rows: Sequence[Mapping[str, str]] = ()
    """The table of nodes. All rows have the same columns."""
    not_compared: str = ""
    """The reason why the page cannot show changes, if it should."""
    summary: str = ""
    """One sentence that says what happened."""
    needs_caution: bool = False
    """Whether a good verdict proves little or has a high price, so that it must not be green."""
    cause: str = ""
    """The complete errors of a failure."""
    next_step: str = ""
    figures: Sequence[Figure] = ()
    order: Sequence[Mapping[str, str]] = ()
    """The batches of nodes in the order of their change, each with the steps by node name."""
    erasures: Descriptions = ()


def html(page: Page) -> str:
    """Render the report as one file with no scripts or external resources, for any screen width and for print."""
    environment = Environment(
        loader=FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    template = environment.get_template("page.html.j2")
    text = template.render(
        page=page, timeline=Timeline(page.lanes), erasure_title=erasure_title(page.erasures), split_code=_split_code
    )
    return mask(text) + "\n"


def _split_code(message: str) -> Iterable[tuple[str, str]]:
    """Return each piece of prose with the code in backticks that follows it. A split secret could not be masked."""
    parts = re.split(r"`([^`\n]+)`", mask(message))
    return zip_longest(parts[::2], parts[1::2], fillvalue="")
