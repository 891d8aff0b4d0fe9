"""The measurements as Markdown, between two comments of docs/benchmarks.md; the prose around them is a person's."""

import os
import platform
import sys
from collections.abc import Iterator, Sequence
from importlib import metadata
from pathlib import Path

from talos_stacks.simulator.plugins import real_plugins
from talos_stacks.simulator.tools import TOOLS
from tools.bench.measurements import Measurement, Previews, use, wall
from tools.bench.processes import Cost
from tools.bench.sections import replace_section

_BEGIN, _END = "<!-- {plugins}: written by make bench -->", "<!-- end of {plugins} -->"
KINDS = ("engine", "program", "plugin", "own provider")
"""The processes of a preview."""
_PREVIEW, _UP = 200, 50
"""The sizes of clusters that the goals speak of, in nodes."""
_FLOOR, _MEMORY, _CHAIN = 1.5, 250, 1.3


def write(path: Path, measurements: Sequence[Measurement], rounds: int, speed: float) -> None:
    """Put the tables where they were, or at the end."""
    plugins = "real plugin" if real_plugins() else "stand-in"
    begin, end = _BEGIN.format(plugins=plugins), _END.format(plugins=plugins)
    replace_section(path, begin, end, tables(measurements, rounds, speed))


def tables(measurements: Sequence[Measurement], rounds: int, speed: float) -> str:
    """Return all tables, with what was measured on."""
    found = [_machine(rounds, speed), _previews(measurements), _ups(measurements)]
    if reached := list(goals(measurements)):
        found.append(_table(["goal", "measured", "reached"], reached))
    return "\n\n".join(found)


def _machine(rounds: int, speed: float) -> str:
    versions = [f"pulumi {TOOLS['pulumi'].version}", f"SDK {metadata.version('pulumi')}"]
    versions += [f"Python {platform.python_version()}", f"Linux {platform.release().split('-')[0]}"]
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 1e9
    load = f"load average at the end {os.getloadavg()[2]:.1f}" if sys.platform != "win32" else ""
    plugin = "the real Talos plugin" if real_plugins() else "the lab's stand-in for the Talos plugin"
    return (
        f"With {plugin}, {', '.join(versions)}; {os.cpu_count()} cores, {memory:.0f} GB; medians of {rounds}; "
        f"simulated time {speed:g} times as fast as real time; {load}. CPU in seconds, peak memory in MB."
    )


def _previews(measurements: Sequence[Measurement]) -> str:
    head = ["nodes", "resources", "stack", "preview", "floor", "preview / floor"]
    head += ["floor: same kinds", "preview / same kinds"]
    rows = []
    for one in measurements:
        for name, previews in (("new", one.new), ("living", one.living)):
            row = [str(one.nodes), f"{one.resources}, {one.custom} custom", name, f"{wall(previews.cluster):.2f} s"]
            row += [f"{wall(previews.bare):.2f} s", f"**{previews.ratio:.2f}**"]
            row += [f"{wall(previews.mixed):.2f} s", f"{previews.ratio_to_mixed:.2f}"]
            rows.append(row + _uses(previews))
    return _table([*head, *KINDS, "floor's engine", "floor's program"], rows)


def _uses(previews: Previews) -> list[str]:
    ours = [_use(previews.cluster, kind) for kind in KINDS]
    return [*ours, *(_use(previews.bare, kind) for kind in ("engine", "program"))]


def _ups(measurements: Sequence[Measurement]) -> str:
    head = ["nodes", "up", "chain: installing", "chain: joining", "up / chain", "floor: up of resources"]
    kinds = [*KINDS, "world", "etcd"]
    rows = [
        [
            str(one.nodes),
            f"{one.up.wall:.1f} s",
            f"{one.chain.installing:.1f} s",
            f"{one.chain.joining:.1f} s",
            f"**{one.up.wall / one.chain.seconds:.2f}**",
            f"{one.bare_up.wall:.1f} s",
            *(_use([one.up], kind) for kind in kinds),
        ]
        for one in measurements
    ]
    return _table([*head, *kinds], rows)


def _use(costs: list[Cost], kind: str) -> str:
    found = use(costs, kind)
    return f"{found.cpu:.1f} s, {found.memory:.0f} MB" if found.memory else "-"


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def goals(measurements: Sequence[Measurement]) -> Iterator[tuple[str, str, str]]:
    """Yield each goal whose size was measured, what was measured, and whether it is reached."""
    sizes = {one.nodes: one for one in measurements}
    if found := sizes.get(_PREVIEW):
        ratios = found.new.ratio, found.living.ratio
        said = f"{ratios[0]:.2f} (new), {ratios[1]:.2f} (living)"
        yield f"preview of {_PREVIEW} nodes at most {_FLOOR} times the floor", said, _reached(max(ratios) <= _FLOOR)
        costs = [*found.new.cluster, *found.living.cluster]
        memory, kind = max((use(costs, kind).memory, kind) for kind in KINDS)
        said = f"{memory:.0f} MB, the {kind}"
        yield f"under {_MEMORY} MB in any process at preview", said, _reached(memory < _MEMORY)
    if found := sizes.get(_UP):
        ratio = found.up.wall / found.chain.seconds
        yield f"up of {_UP} nodes within {_CHAIN} times the longest chain", f"{ratio:.2f}", _reached(ratio <= _CHAIN)


def _reached(yes: bool) -> str:
    return "yes" if yes else "no"
