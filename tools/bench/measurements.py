"""Measure one cluster size: its creation, then its preview against the baseline."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from statistics import median

from talos_stacks.simulator.journal import read
from tools.bench import baseline
from tools.bench.chain import CriticalPath, creation_path
from tools.bench.processes import Cost, Usage
from tools.bench.stage import BenchLab, bench_lab

Log = Callable[[str], None]

LARGEST_CREATION = 200
"""The largest cluster whose creation is measured. The time for its state writes grows with the square of the size."""


@dataclass
class Previews:
    """The previews of a running cluster and of the baseline. Each list has one entry per round."""

    cluster: list[Cost] = field(default_factory=list)
    baseline: list[Cost] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """The preview time relative to the baseline."""
        return wall(self.cluster) / wall(self.baseline)


@dataclass(frozen=True)
class Creation:
    """The first update of a cluster."""

    up: Cost
    critical_path: CriticalPath

    @property
    def ratio(self) -> float:
        """The update's time relative to the critical path."""
        return self.up.wall / self.critical_path.seconds


@dataclass(frozen=True)
class StateSize:
    """The size of a state. ``resources`` does not count the stack, and includes the ``custom`` ones."""

    resources: int
    custom: int
    megabytes: float


@dataclass(frozen=True)
class Measurement:
    """The results for one cluster size. A part that was not measured is None."""

    nodes: int
    state: StateSize
    creation: Creation | None
    previews: Previews | None


def wall(costs: list[Cost]) -> float:
    """Return the median wall time, in seconds."""
    return median(cost.wall for cost in costs)


def use(costs: list[Cost], kind: str) -> Usage:
    """Return the median CPU time and the peak memory of one kind of process."""
    uses = [cost.uses.get(kind, Usage()) for cost in costs]
    return Usage(median(usage.cpu for usage in uses), max(usage.memory for usage in uses))


def measure(nodes: int, rounds: int, log: Log, *, has_creation: bool) -> Measurement:
    """Create a cluster, measured or as fast as possible, and preview it ``rounds`` times."""
    with bench_lab(nodes) as stage:
        creation = previews = None
        if has_creation:
            creation = _measure_creation(stage)
            log(f"{nodes} nodes: up {creation.up.wall:.1f} s, critical path {creation.critical_path.seconds:.1f} s")
        else:
            stage.set_up()
        state = _state_size(stage.state_file.read_bytes())
        if rounds:
            previews = _measure_previews(stage, state, rounds)
            log(f"{nodes} nodes: preview {wall(previews.cluster):.1f} s, baseline {wall(previews.baseline):.1f} s")
        return Measurement(nodes, state, creation, previews)


def _measure_creation(stage: BenchLab) -> Creation:
    stage.preview()  # warms up the file cache and the bytecode
    up = stage.up()
    return Creation(up, creation_path(read(stage.run.journal), stage.speed))


def _state_size(checkpoint: bytes) -> StateSize:
    resources = json.loads(checkpoint)["checkpoint"]["latest"]["resources"]
    return StateSize(len(resources) - 1, sum(resource["custom"] for resource in resources), len(checkpoint) / 1e6)


def _measure_previews(stage: BenchLab, state: StateSize, rounds: int) -> Previews:
    """The cluster and the baseline alternate, so that background load affects them equally."""
    factory = stage.topology["imageFactory"]
    project = baseline.write_project(stage.folder / "baseline", state.resources, state.custom, factory)
    stage.pulumi("stack", "init", project=project)
    stage.set_up(project)
    previews = Previews()
    for _ in range(rounds):
        previews.baseline.append(stage.preview(project))
        previews.cluster.append(stage.preview())
    return previews
