"""Write the creation and preview results as Markdown tables. Text outside the markers is preserved."""

import os
import platform
from collections.abc import Mapping, Sequence
from importlib import metadata
from pathlib import Path

from talos_stacks.simulator.lab.exec import uses_real_plugins
from talos_stacks.simulator.tools import TOOLS
from tools.bench.measurements import Measurement, Previews, use, wall
from tools.bench.processes import Cost
from tools.bench.sections import replace_section

_PREVIEW_KINDS = ("engine", "program", "plugin", "lifecycle provider")
_CREATION_KINDS = (*_PREVIEW_KINDS, "simulator", "etcd")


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
    rows, costs = [], {}
    for result in measurements:
        if creation := result.creation:
            path = creation.critical_path
            row = [str(result.nodes), str(result.state.resources), f"{result.state.megabytes:.1f} MB"]
            row += [f"{seconds:.1f} s" for seconds in (creation.up.wall, path.installing, path.joining)]
            rows.append([*row, f"**{creation.ratio:.2f}**"])
            costs[result.nodes] = [creation.up]
    return _section(f"simulated at {speed:g} times real speed", head, rows, _process_table(_CREATION_KINDS, costs))


def _preview_section(measurements: Sequence[Measurement]) -> str:
    head = ["nodes", "resources", "preview", "baseline", "preview / baseline"]
    rows, costs, rounds = [], {}, 0
    for result in measurements:
        if previews := result.previews:
            rounds = len(previews.cluster)
            rows.append(_preview_row(result, previews))
            costs[result.nodes] = previews.cluster
    return _section(f"medians of {rounds}", head, rows, _process_table(_PREVIEW_KINDS, costs))


def _preview_row(result: Measurement, previews: Previews) -> list[str]:
    return [
        str(result.nodes),
        f"{result.state.resources}, {result.state.custom} custom",
        *(f"{wall(previews.cluster):.2f} s", f"{wall(previews.baseline):.2f} s", f"**{previews.ratio:.2f}**"),
    ]


def _process_table(kinds: Sequence[str], costs: Mapping[int, list[Cost]]) -> str:
    """Return a row for each kind of process, with a column for each number of nodes."""
    head = ["CPU time, peak memory", *(f"{nodes} nodes" for nodes in costs)]
    return _table(head, [[kind, *(_use(runs, kind) for runs in costs.values())] for kind in kinds])


def _section(method: str, head: Sequence[str], rows: Sequence[Sequence[str]], processes: str) -> str:
    """Return the environment and the results, or an empty string if there are no results."""
    return f"{_environment(method)}\n\n{_table(head, rows)}\n\n{processes}" if rows else ""


def _environment(method: str) -> str:
    versions = [f"pulumi {TOOLS['pulumi'].version}", f"SDK {metadata.version('pulumi')}"]
    versions += [f"Python {platform.python_version()}", f"Linux {platform.release().split('-')[0]}"]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 1e9
    plugin = "the real Talos plugin" if uses_real_plugins() else "the lab's fake Talos plugin"
    return (
        f"With {plugin}, {', '.join(versions)}; {os.cpu_count()} cores, {memory:.0f} GB; {method}; "
        f"final load average {os.getloadavg()[0]:.1f}."
    )


def _use(costs: list[Cost], kind: str) -> str:
    usage = use(costs, kind)
    return f"{usage.cpu:.1f} s, {usage.memory:.0f} MB" if usage.memory else "-"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)
