"""The results of the day-2 benchmark. Times are in real seconds, and sizes in bytes."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from talos_stacks.simulator.machine.settings import UPGRADE

Rows = Iterator[tuple[str, str]]


class Result(Protocol):
    """The result of one part of the benchmark."""

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""


@dataclass(frozen=True)
class PeerResult:
    """The wall time of the same work with another tool."""

    tool: str
    wall: float


@dataclass(frozen=True)
class UpgradeResult:
    """The wall time of a Talos upgrade, its critical path, and the median time for which a node is cordoned."""

    nodes: int
    wall: float
    critical_path: float
    speed: float
    """Simulated seconds per real second."""
    cordoned: float
    peer: PeerResult | None
    overhead: Mapping[str, float] = field(default_factory=dict)
    """The parts of the time beyond the critical path."""

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        ratio, installing = self.wall / self.critical_path, UPGRADE / self.speed
        yield (
            f"Talos upgrade of {self.nodes} nodes, simulated at {self.speed:g} times real speed",
            f"{self.wall:.1f} s, **{ratio:.2f}** times the critical path of {self.critical_path:.1f} s",
        )
        for part, seconds in self.overhead.items():
            yield f"beyond that path: {part}", f"{seconds:.1f} s"
        yield (
            "median time that a node is cordoned",
            f"**{self.cordoned:.1f} s**, of which {installing:.1f} s installing",
        )
        if peer := self.peer:
            yield (
                f"the same upgrade with {peer.tool}",
                f"{peer.wall:.1f} s; talos-stacks takes **{self.wall / peer.wall:.2f}** times as long",
            )


@dataclass(frozen=True)
class KubernetesTimes:
    """The wall time of a Kubernetes upgrade, and the part of it in which the workers' kubelets change."""

    wall: float
    kubelets: float


@dataclass(frozen=True)
class KubernetesResult:
    """The times of a Kubernetes upgrade with one worker at a time, and with ``at_once``."""

    nodes: int
    at_once: int
    serial: KubernetesTimes
    batched: KubernetesTimes

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        name = f"Kubernetes upgrade of {self.nodes} nodes with `workersAtOnce: {self.at_once}`"
        yield name, _compare(self.batched.wall, self.serial.wall)
        yield "of that, the workers' kubelets", _compare(self.batched.kubelets, self.serial.kubelets)


def _compare(batched: float, serial: float) -> str:
    return f"{batched:.1f} s, **{batched / serial:.2f}** times the {serial:.1f} s with one worker at a time"


@dataclass(frozen=True)
class StateResult:
    """The share of one worker in the state and its writes, and the size of all writes of the first update."""

    nodes: int
    size: float
    writes: float
    written: int

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        yield "state per worker", f"{self.size / 1e3:.1f} kB"
        yield "writes per worker", f"{self.writes:.1f}"
        yield "product", f"**{self.size * self.writes / 1e3:.0f} kB**"
        yield f"all writes of the first `up` of {self.nodes} nodes", f"{self.written / 1e6:.0f} MB"


@dataclass(frozen=True)
class StatusResult:
    """The wall time of ``talos-stacks status``."""

    nodes: int
    wall: float
    earlier: PeerResult | None = None

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        yield f"`talos-stacks status` of {self.nodes} nodes", f"**{self.wall:.2f} s**"
        if earlier := self.earlier:
            ratio = self.wall / earlier.wall
            yield f"the same with {earlier.tool}", f"{earlier.wall:.2f} s; this one takes **{ratio:.2f}** times as long"


@dataclass(frozen=True)
class CommandsResult:
    """The CPU time of each command: in this checkout, and then in the earlier one if there is one."""

    seconds: Mapping[str, Sequence[float]]
    earlier_version: str = ""
    plain: Mapping[str, float] = field(default_factory=dict)
    """The time of plain ``pulumi preview``, for each command that is compared with it."""

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        for title, (own, *earlier) in self.seconds.items():
            value = f"{own:.2f} s of CPU time"
            if title in self.plain:
                value += f", **{own / self.plain[title]:.2f}** times plain `pulumi preview`"
            if earlier:
                value += f", **{own / earlier[0]:.2f}** times the {earlier[0]:.2f} s of version {self.earlier_version}"
            yield title, value
