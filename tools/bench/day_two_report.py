"""What was measured of a living cluster, between two marks of docs/benchmarks.md."""

import os
from pathlib import Path
from typing import TYPE_CHECKING

from tools.bench.sections import replace_section

if TYPE_CHECKING:
    from tools.bench.day_two import Look, Upgrade

BEGIN, END = "<!-- day two: written by make bench -->", "<!-- end of day two -->"
QUIET = 1.5
"""Processes that are ready to run for each core; with more the figures say more of the machine than of the program."""


def write(upgrade: "Upgrade", look: "Look", document: Path) -> str:
    """Put the figures where they were, or at the end; return them."""
    told = section(upgrade, look, os.getloadavg()[1], os.cpu_count() or 1)
    replace_section(document, BEGIN, END, told)
    return told


def section(upgrade: "Upgrade", look: "Look", load: float, cores: int) -> str:
    """Return the figures, and whether the machine was quiet enough for them."""
    noisy = "" if load <= QUIET * cores else ", which is **too busy to judge the goals by**"
    rows = [
        ("", "took", "goal"),
        ("---", "---", "---"),
        (
            f"upgrade of {upgrade.nodes} nodes to another Talos, machines at {upgrade.speed:g} times their speed",
            f"{upgrade.wall:.1f} s, **{upgrade.ratio:.2f}** times the {upgrade.machines:.1f} s of its chain",
            "at most 1.3 times",
        ),
        (f"`talos-stacks status` of {look.nodes} nodes", f"**{look.wall:.2f} s**", "3 s"),
    ]
    lines = [f"| {' | '.join(row)} |" for row in rows]
    return "\n".join([f"{cores} cores, load average {load:.1f}{noisy}.", "", *lines])
