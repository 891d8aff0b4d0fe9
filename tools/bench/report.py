"""Write the creation and preview results as Markdown tables. Text outside the markers is preserved."""

import os
import platform
from collections.abc import Iterator, Sequence
from importlib import metadata
from pathlib import Path

from talos_stacks.simulator.lab.plugins import uses_real_plugins
from talos_stacks.simulator.tools import TOOLS
from tools.bench.measurements import Creation, Measurement, Previews, use, wall
from tools.bench.processes import Cost
from tools.bench.sections import replace_section

_PREVIEW_KINDS = ("engine", "program", "plugin", "lifecycle provider")
_CREATION_KINDS = (*_PREVIEW_KINDS, "simulator", "etcd")
_GOAL_NODES = 200
"""The cluster size that the goals apply to."""
_MAX_PATH_RATIO, _MAX_MEMORY, _MAX_FLOOR_RATIO = 2, 600, 1.4


def write(path: Path, measurements: Sequence[Measurement], speed: float) -> None:
    """Replace or append the section of each part that was measured."""
    plugin = "real plugin" if uses_real_plugins() else "fake plugin"
    sections = {"creation": _creation_section(measurements, speed), "previews": _preview_section(measurements)}
    for part, text in sections.items():
        if text:
            name = f"{part}, {plugin}"
            replace_section(path, f"<!-- {name}: written by make bench -->", f"<!-- end of {name} -->", text)


def _creation_section(measurements: Sequence[Measurement], speed: float) -> str:
    head = ["nodes", "resources", "state", "up", "critical path: install", "critical path: join", "up / critical path"]
    rows = []
    goals: list[Sequence[str]] = []
    for result in measurements:
        if creation := result.creation:
            path = creation.critical_path
            row = [str(result.nodes), str(result.state.resources), f"{result.state.megabytes:.1f} MB"]
            row += [f"{seconds:.1f} s" for seconds in (creation.up.wall, path.installing, path.joining)]
            rows.append([*row, f"**{creation.ratio:.2f}**", *(_use([creation.up], kind) for kind in _CREATION_KINDS)])
            goals += _creation_goals(creation) if result.nodes == _GOAL_NODES else ()
    return _section(f"simulated at {speed:g} times real speed", [*head, *_CREATION_KINDS], rows, goals)


def _creation_goals(creation: Creation) -> Iterator[Sequence[str]]:
    yield _goal(f"at most {_MAX_PATH_RATIO} times the critical path", round(creation.ratio, 2), _MAX_PATH_RATIO)
    memory = max(usage.memory for usage in creation.up.uses.values())
    yield _goal(f"at most {_MAX_MEMORY} MB per process", round(memory), _MAX_MEMORY)


def _preview_section(measurements: Sequence[Measurement]) -> str:
    head = ["nodes", "resources", "preview", "per node", "floor", "preview / floor"]
    head += ["mixed floor", "preview / mixed floor"]
    rows, goals, rounds = [], [], 0
    for result in measurements:
        if previews := result.previews:
            rounds = len(previews.cluster)
            rows.append(_preview_row(result, previews))
            if result.nodes == _GOAL_NODES:
                description = f"at most {_MAX_FLOOR_RATIO} times the floor"
                goals.append(_goal(description, round(previews.ratio, 2), _MAX_FLOOR_RATIO))
    return _section(f"medians of {rounds}", [*head, *_PREVIEW_KINDS], rows, goals)


def _preview_row(result: Measurement, previews: Previews) -> list[str]:
    seconds = wall(previews.cluster)
    return [
        str(result.nodes),
        f"{result.state.resources}, {result.state.custom} custom",
        *(f"{seconds:.2f} s", f"{1000 * seconds / result.nodes:.0f} ms"),
        *(f"{wall(previews.bare):.2f} s", f"**{previews.ratio:.2f}**"),
        *(f"{wall(previews.mixed):.2f} s", f"{previews.ratio_to_mixed:.2f}"),
        *(_use(previews.cluster, kind) for kind in _PREVIEW_KINDS),
    ]


def _goal(description: str, value: float, limit: float) -> Sequence[str]:
    return description, f"{value:g}", "yes" if value <= limit else "no"


def _section(method: str, head: Sequence[str], rows: Sequence[Sequence[str]], goals: Sequence[Sequence[str]]) -> str:
    """Return the environment, the results and any goals, or an empty string if there are no results."""
    if not rows:
        return ""
    goal_tables = [_table([f"goal for {_GOAL_NODES} nodes", "measured", "met"], goals)] if goals else []
    return "\n\n".join([_environment(method), _table(head, rows), *goal_tables])


def _environment(method: str) -> str:
    versions = [f"pulumi {TOOLS['pulumi'].version}", f"SDK {metadata.version('pulumi')}"]
    versions += [f"Python {platform.python_version()}", f"Linux {platform.release().split('-')[0]}"]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 1e9
    plugin = "the real Talos plugin" if uses_real_plugins() else "the lab's fake Talos plugin"
    return (
        f"With {plugin}, {', '.join(versions)}; {os.cpu_count()} cores, {memory:.0f} GB; {method}; "
        f"final load average {os.getloadavg()[0]:.1f}. For each process: CPU time and peak memory."
    )


def _use(costs: list[Cost], kind: str) -> str:
    usage = use(costs, kind)
    return f"{usage.cpu:.1f} s, {usage.memory:.0f} MB" if usage.memory else "-"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)
