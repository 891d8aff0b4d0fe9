"""Measure one cluster size: the preview of a new stack, its creation, the preview afterwards, and the floors."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from talos_stacks.simulator.journal import read
from tools.bench import floors
from tools.bench.chain import CriticalPath, creation_path
from tools.bench.processes import CommandError, Cost, Usage
from tools.bench.stage import BenchLab, bench_lab

Log = Callable[[str], None]


@dataclass
class Previews:
    """The previews of the cluster and of both floors, all with either an empty or a deployed state."""

    cluster: list[Cost] = field(default_factory=list)
    bare: list[Cost] = field(default_factory=list)
    mixed: list[Cost] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """The preview time relative to the floor of components."""
        return wall(self.cluster) / wall(self.bare)

    @property
    def ratio_to_mixed(self) -> float:
        """The preview time relative to the floor that has as many custom resources as the cluster."""
        return wall(self.cluster) / wall(self.mixed)


@dataclass
class Measurement:
    """The results for one cluster size. Each list has one entry per round."""

    nodes: int
    resources: int
    custom: int
    new: Previews
    deployed: Previews
    up: Cost
    bare_up: Cost
    critical_path: CriticalPath


def wall(costs: list[Cost]) -> float:
    """Return the median wall time, in seconds."""
    return median(cost.wall for cost in costs)


def use(costs: list[Cost], kind: str) -> Usage:
    """Return the median CPU time and the peak memory of one kind of process."""
    uses = [cost.uses.get(kind, Usage()) for cost in costs]
    return Usage(median(usage.cpu for usage in uses), max(usage.memory for usage in uses))


def measure(nodes: int, rounds: int, log: Log) -> Measurement:
    """Measure one size. The cluster and the floors alternate, so that background load affects them equally."""
    with bench_lab(nodes) as stage:
        resources, custom = _count_resources(stage.preview())  # also warms up the file cache and the bytecode
        new, deployed = Previews(), Previews()
        bare = floors.bare_project(stage.folder / "bare", floors.components(resources))
        mixed = floors.bare_project(
            stage.folder / "mixed", floors.mixed(resources, custom, stage.topology["imageFactory"])
        )
        for project in (bare, mixed):
            stage.pulumi("stack", "init", project=project)
        _alternate_previews(stage, bare, mixed, new, rounds)
        log(f"{nodes} nodes: preview of the new stack {wall(new.cluster):.1f} s, floor {wall(new.bare):.1f} s")
        up = stage.up()
        critical_path = creation_path(read(stage.run.journal), float(stage.run.settings()["speed"]))
        log(f"{nodes} nodes: up {up.wall:.1f} s, critical path {critical_path.seconds:.1f} s")
        bare_up = stage.up(bare)
        stage.up(mixed)
        _alternate_previews(stage, bare, mixed, deployed, rounds)
        log(f"{nodes} nodes: preview after up {wall(deployed.cluster):.1f} s, floor {wall(deployed.bare):.1f} s")
        return Measurement(nodes, resources, custom, new, deployed, up, bare_up, critical_path)


def _count_resources(preview: Cost) -> tuple[int, int]:
    """Return the number of resources, not counting the stack, and the number of custom resources among them."""
    match = re.search(r"(\d+) to create", preview.output)
    if not match:
        raise CommandError(f"the preview of a new stack creates nothing:\n{preview.output[-2000:]}")
    return int(match[1]) - 1, len(
        re.findall(r"^ \+ +(?:talos(?:-lifecycle)?|pulumi:providers):\S+ \S+ create", preview.output, re.M)
    )


def _alternate_previews(stage: BenchLab, bare: Path, mixed: Path, previews: Previews, rounds: int) -> None:
    for _ in range(rounds):
        previews.bare.append(stage.preview(bare))
        previews.mixed.append(stage.preview(mixed))
        previews.cluster.append(stage.preview())
