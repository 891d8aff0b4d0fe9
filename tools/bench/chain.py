"""Compute the critical path of a cluster's creation or upgrade from the lab's journal. No program can be faster.

Machines install, reboot and boot in parallel, so only the slowest counts. The steps after the bootstrap are
sequential: etcd starts, the other control plane nodes join one at a time, and the API servers and kubelets start.
The time that a machine waits for its config or for the bootstrap call is the program's overhead, and is excluded.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from statistics import median

from talos_stacks.simulator.journal import Entry, JournalEvent
from talos_stacks.simulator.machine.settings import PULL, UPGRADE

_UP = (JournalEvent.ETCD_UP, JournalEvent.ETCD_VOTING, JournalEvent.APISERVER_UP, JournalEvent.KUBELET_JOINED)
"""The health gate can pass after the last of these events."""


@dataclass(frozen=True)
class CriticalPath:
    """The critical path of a cluster's creation, in real seconds."""

    installing: float
    """The longest time from applying a machine's config to the end of its next boot."""
    joining: float
    """The time from the bootstrap until the last machine is up."""

    @property
    def seconds(self) -> float:
        """The length of the whole path."""
        return self.installing + self.joining


def creation_path(entries: Sequence[Entry], speed: float) -> CriticalPath:
    """Return the critical path of a cluster's creation. ``speed`` is simulated seconds per real second."""
    configured, running = _first_times(entries, JournalEvent.CONFIGURATION), _first_times(entries, JournalEvent.RUNNING)
    if not running or configured.keys() - running.keys():
        raise ValueError("the journal has no complete cluster creation: a machine was configured but never started")
    installing = max(running[machine] - at for machine, at in configured.items())
    (bootstrap,) = _first_times(entries, JournalEvent.ETCD_BOOTSTRAP).values()
    up = max(entry["at"] for entry in entries if entry["event"] in _UP)
    return CriticalPath(installing / speed, (up - bootstrap) / speed)


def upgrade_path_seconds(entries: Sequence[Entry], speed: float) -> float:
    """Return the critical path of an upgrade in real seconds: the longest series of machines that did not overlap.

    A machine counts from the start of its installer until it has rejoined. All machines first pull the image at once.
    """
    chains: list[tuple[float, float]] = []  # end time and length
    for begin, end in _upgrade_spans(entries):
        before = max((length for previous_end, length in chains if previous_end <= begin), default=PULL)
        chains.append((end, before + end - begin))
    return max(length for _, length in chains) / speed


def upgrade_overhead(entries: Sequence[Entry], speed: float, wall: float) -> dict[str, float]:
    """Divide an upgrade's time beyond its critical path into parts, in real seconds."""
    spans = _upgrade_spans(entries)
    calls = [entry["at"] for entry in entries if entry["event"] == JournalEvent.CALL]
    path_start = spans[0][0] - PULL
    path_end = max(end for _, end in spans)
    return {
        "Pulumi's start and exit": wall - (calls[-1] - calls[0]) / speed,
        "checks before the first node": (path_start - calls[0]) / speed,
        "gates and drains between nodes": (path_end - path_start) / speed - upgrade_path_seconds(entries, speed),
        "checks after the last node": (calls[-1] - path_end) / speed,
    }


def _upgrade_spans(entries: Sequence[Entry]) -> list[tuple[float, float]]:
    """Return when each machine started its installer and when it had rejoined, earliest first."""
    rejoined = {entry["machine"]: entry["at"] for entry in entries if entry["event"] in (JournalEvent.RUNNING, *_UP)}
    installed = _first_times(entries, JournalEvent.INSTALLED)
    return sorted((at - UPGRADE, rejoined[machine]) for machine, at in installed.items())


def cordoned_seconds(entries: Sequence[Entry], speed: float) -> float:
    """Return the median time for which an upgrade kept a Node cordoned, in real seconds."""
    cordoned = _first_times(entries, JournalEvent.NODE_CORDONED)
    uncordoned = _first_times(entries, JournalEvent.NODE_UNCORDONED)
    return median(uncordoned[machine] - at for machine, at in cordoned.items()) / speed


def kubelet_seconds(entries: Sequence[Entry], workers: Collection[str], speed: float) -> float:
    """Return the real seconds from the first worker's new kubelet image until the last kubelet has joined again."""
    own = [entry for entry in entries if entry["machine"] in workers]
    changed, joined = _first_times(own, JournalEvent.CONFIGURATION), _first_times(own, JournalEvent.KUBELET_JOINED)
    return (max(joined.values()) - min(changed.values())) / speed


def _first_times(entries: Iterable[Entry], event: JournalEvent) -> dict[str, float]:
    times: dict[str, float] = {}
    for entry in entries:
        if entry["event"] == event:
            times.setdefault(entry["machine"], entry["at"])
    return times
