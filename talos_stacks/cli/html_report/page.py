"""The page and what is on it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from talos_stacks.cli.html_report.changes import Group
from talos_stacks.cli.html_report.timeline import Axis, Lane


@dataclass(frozen=True)
class Page:
    """What there is to say. A part that is empty is not on the page."""

    about: str
    """What one looks at, and when it was made."""
    is_well: bool
    verdict: str
    cluster: Mapping[str, Any]
    """As `talos-stacks draw --output json` has it."""
    states: Mapping[str, str] = field(default_factory=dict)
    """What each machine does, by its name; one that does not run is marked."""
    findings: Sequence[str] = ()
    changes: Sequence[Group] = ()
    compared: str = ""
    """With what the changes are a comparison."""
    lanes: Sequence[Lane] = ()
    unit: str = ""
    """What a second of the timeline is."""
    rows: Sequence[Mapping[str, str]] = ()
    """A table of the machines, with the same columns in each row."""
    not_compared: str = ""
    """The reason why the page cannot show changes, if it should."""


def html(page: Page) -> str:
    """Return the page as one file: no script, nothing from elsewhere, for screens of any width and for paper."""
    environment = Environment(
        loader=FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    return environment.get_template("page.html.j2").render(page=page, axis=Axis(page.lanes)) + "\n"
