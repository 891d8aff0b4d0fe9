"""Format the results of the rendering benchmark, and compare them with the goals."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.bench.sections import DOCUMENT, replace_section

BEGIN, END = "<!-- rendering: written by make bench -->", "<!-- end of rendering -->"
GOALS = {"render patches": 1.1, "check machine configs": 5.0}
"""Milliseconds per node."""


@dataclass(frozen=True)
class Result:
    """The results for one size: CPU seconds by phase, and the initial and peak memory in MB.

    ``once`` is the time for the first node in a process, which includes compiling the templates.
    """

    nodes: int
    seconds: dict[str, float]
    once: float
    base: float
    peak: float

    @property
    def total(self) -> float:
        """The total time in seconds."""
        return self.once + sum(self.seconds.values())

    def per_node(self, phase: str) -> float:
        """Return a phase's time in milliseconds per node."""
        return 1000 * self.seconds[phase] / self.nodes


def table(results: Sequence[Result]) -> str:
    """Return the results as a Markdown table."""
    phases = list(results[0].seconds)
    head = ["ms per node", *(f"{result.nodes:,} nodes" for result in results), "goal"]
    rows = [
        [
            phase,
            *(f"{result.per_node(phase):.2f}" for result in results),
            f"{GOALS[phase]:.1f}" if phase in GOALS else "",
        ]
        for phase in phases
    ]
    rows.append(
        ["first node, with template compilation (ms)", *(f"{1000 * result.once:.0f}" for result in results), ""]
    )
    rows.append(["**total (s)**", *(f"{result.total:.2f}" for result in results), ""])
    rows.append(
        ["**peak memory (MB)**", *(f"{result.peak:.0f} ({result.base:.0f} at start)" for result in results), ""]
    )
    lines = [head, ["---", *(["---:"] * (len(head) - 1))], *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines) + "\n"


def section(results: Sequence[Result]) -> str:
    """Return the table with its introduction."""
    introduction = (
        "The prod stack with more workers, at about seventeen patches per node. Times are CPU time on one core, for the"
        "\nfastest of several rounds of `python -m tools.bench.render`. Checking machine configs includes generating"
        " them.\n"
    )
    return f"{introduction}\n{table(results)}".rstrip()


def write(results: Sequence[Result], document: Path = DOCUMENT) -> None:
    """Replace or append the section."""
    replace_section(document, BEGIN, END, section(results))


def unmet_goals(results: Sequence[Result]) -> list[str]:
    """Describe the missed goals, and the phases whose time grows faster than the number of nodes."""
    too_slow = [
        f"{phase} with {result.nodes} nodes: {result.per_node(phase):.2f} ms per node, but the goal is {goal}"
        for phase, goal in GOALS.items()
        for result in results
        if result.per_node(phase) > goal
    ]
    smallest, largest = min(results, key=_size), max(results, key=_size)
    return too_slow + [
        f"{phase} does not scale linearly: {smallest.per_node(phase):.2f} ms per node with {smallest.nodes} nodes, "
        f"{largest.per_node(phase):.2f} with {largest.nodes}"
        for phase in largest.seconds
        if largest.per_node(phase) > 1.5 * smallest.per_node(phase) + 0.05
    ]


def _size(result: Result) -> int:
    return result.nodes
