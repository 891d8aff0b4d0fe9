"""Write the preview and creation results as Markdown tables. Text outside the markers is preserved."""

import os
import platform
import sys
from collections.abc import Iterator, Sequence
from importlib import metadata
from pathlib import Path

from talos_stacks.simulator.plugins import uses_real_plugins
from talos_stacks.simulator.tools import TOOLS
from tools.bench.measurements import Measurement, Previews, use, wall
from tools.bench.processes import Cost
from tools.bench.sections import replace_section

_BEGIN, _END = "<!-- {plugins}: written by make bench -->", "<!-- end of {plugins} -->"
KINDS = ("engine", "program", "plugin", "lifecycle provider")
"""The kinds of processes that run during a preview."""
_PREVIEW_NODES, _UP_NODES = 200, 50
"""The cluster sizes that the goals apply to."""
_MAX_FLOOR_RATIO, _MAX_MEMORY, _MAX_PATH_RATIO = 1.5, 250, 1.3


def write(path: Path, measurements: Sequence[Measurement], rounds: int, speed: float) -> None:
    """Replace or append the tables."""
    plugins = "real plugin" if uses_real_plugins() else "fake plugin"
    begin, end = _BEGIN.format(plugins=plugins), _END.format(plugins=plugins)
    replace_section(path, begin, end, tables(measurements, rounds, speed))


def tables(measurements: Sequence[Measurement], rounds: int, speed: float) -> str:
    """Return all tables, after a description of the test environment."""
    sections = [_environment(rounds, speed), _preview_table(measurements), _up_table(measurements)]
    if goal_rows := list(goals(measurements)):
        sections.append(_table(["goal", "measured", "met"], goal_rows))
    return "\n\n".join(sections)


def _environment(rounds: int, speed: float) -> str:
    versions = [f"pulumi {TOOLS['pulumi'].version}", f"SDK {metadata.version('pulumi')}"]
    versions += [f"Python {platform.python_version()}", f"Linux {platform.release().split('-')[0]}"]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 1e9
    load = f"final load average {os.getloadavg()[2]:.1f}" if sys.platform != "win32" else ""
    plugin = "the real Talos plugin" if uses_real_plugins() else "the lab's fake Talos plugin"
    return (
        f"With {plugin}, {', '.join(versions)}; {os.cpu_count()} cores, {memory:.0f} GB; medians of {rounds}; "
        f"simulated at {speed:g} times real speed; {load}. CPU time in seconds, peak memory in MB."
    )


def _preview_table(measurements: Sequence[Measurement]) -> str:
    head = ["nodes", "resources", "stack", "preview", "floor", "preview / floor"]
    head += ["mixed floor", "preview / mixed floor"]
    rows = []
    for result in measurements:
        for name, previews in (("new", result.new), ("deployed", result.deployed)):
            row = [
                str(result.nodes),
                f"{result.resources}, {result.custom} custom",
                name,
                f"{wall(previews.cluster):.2f} s",
            ]
            row += [f"{wall(previews.bare):.2f} s", f"**{previews.ratio:.2f}**"]
            row += [f"{wall(previews.mixed):.2f} s", f"{previews.ratio_to_mixed:.2f}"]
            rows.append(row + _uses(previews))
    return _table([*head, *KINDS, "floor: engine", "floor: program"], rows)


def _uses(previews: Previews) -> list[str]:
    cluster = [_use(previews.cluster, kind) for kind in KINDS]
    return [*cluster, *(_use(previews.bare, kind) for kind in ("engine", "program"))]


def _up_table(measurements: Sequence[Measurement]) -> str:
    head = ["nodes", "up", "critical path: install", "critical path: join", "up / critical path", "floor: up"]
    kinds = [*KINDS, "simulator", "etcd"]
    rows = [
        [
            str(result.nodes),
            f"{result.up.wall:.1f} s",
            f"{result.critical_path.installing:.1f} s",
            f"{result.critical_path.joining:.1f} s",
            f"**{result.up.wall / result.critical_path.seconds:.2f}**",
            f"{result.bare_up.wall:.1f} s",
            *(_use([result.up], kind) for kind in kinds),
        ]
        for result in measurements
    ]
    return _table([*head, *kinds], rows)


def _use(costs: list[Cost], kind: str) -> str:
    usage = use(costs, kind)
    return f"{usage.cpu:.1f} s, {usage.memory:.0f} MB" if usage.memory else "-"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def goals(measurements: Sequence[Measurement]) -> Iterator[tuple[str, str, str]]:
    """Yield the description, result and verdict of each goal whose cluster size was measured."""
    sizes = {result.nodes: result for result in measurements}
    if result := sizes.get(_PREVIEW_NODES):
        ratios = result.new.ratio, result.deployed.ratio
        measured = f"{ratios[0]:.2f} (new), {ratios[1]:.2f} (deployed)"
        yield (
            f"preview of {_PREVIEW_NODES} nodes at most {_MAX_FLOOR_RATIO} times the floor",
            measured,
            _verdict(max(ratios) <= _MAX_FLOOR_RATIO),
        )
        costs = [*result.new.cluster, *result.deployed.cluster]
        memory, kind = max((use(costs, kind).memory, kind) for kind in KINDS)
        measured = f"{memory:.0f} MB ({kind})"
        yield f"under {_MAX_MEMORY} MB per process during a preview", measured, _verdict(memory < _MAX_MEMORY)
    if result := sizes.get(_UP_NODES):
        ratio = result.up.wall / result.critical_path.seconds
        yield (
            f"up of {_UP_NODES} nodes at most {_MAX_PATH_RATIO} times the critical path",
            f"{ratio:.2f}",
            _verdict(ratio <= _MAX_PATH_RATIO),
        )


def _verdict(is_met: bool) -> str:
    return "yes" if is_met else "no"
