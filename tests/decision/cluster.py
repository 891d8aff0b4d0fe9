"""A cluster that is small enough to enumerate, and that answers the queries of `WorkloadList`.

It has a Deployment, and perhaps a DaemonSet. Pods start at once; tests/promises has the slow ones.
"""

from collections import Counter
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache
from types import SimpleNamespace
from typing import NamedTuple

from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.lifecycle.workload.baseline import Baseline
from talos_stacks.lifecycle.workload.decision import Candidate
from talos_stacks.lifecycle.workload.shortfalls import Shortfall

WEB, AGENT = Reference("Deployment", "default", "web", "apps"), Reference("DaemonSet", "default", "agent", "apps")
PENDING = ""


class Fault(StrEnum):
    CRASH = "the Deployment crashes"
    LATE_CRASH = "the Deployment crashes some time later"
    UNFIT = "the Deployment is not scheduled"
    LESS_ROOM = "only one pod fits"
    AGENT = "the DaemonSet crashes"
    RUNTIME = "no pod is ready"
    DEATH = "the node does not boot"


class Setup(NamedTuple):
    """``pods`` has the node of each pod of the Deployment, and ``room`` says how many fit on a node.

    With ``is_thorough``, the nodes come in any order, the scheduler may choose any node, the first attempt may be
    killed, and the Deployment may also be scaled in a later one.
    """

    workers: tuple[str, ...]
    pods: tuple[str, ...]
    room: int
    has_budget: bool
    at_once: int
    first_kind: str
    correction_kind: str
    fault: Fault
    faulty: frozenset[str]
    scales_by: int
    is_thorough: bool


@dataclass(frozen=True)
class Cluster:
    """``bad`` has the nodes that run a harmful change. A late crash happens once ``is_late``."""

    setup: Setup
    pods: tuple[str, ...]
    bad: frozenset[str] = frozenset()
    is_late: bool = False
    down: frozenset[str] = frozenset()

    @property
    def has_agent(self):
        return self.setup.fault in (Fault.AGENT, Fault.RUNTIME)

    def suffers(self, node, *faults):
        return self.setup.fault in faults and node in self.bad and node in self.setup.faulty

    def is_off(self, node):
        return node in self.down or self.suffers(node, Fault.DEATH)

    def runs(self, workload, node):
        """Return whether a pod of the workload would be ready on the node."""
        own = Fault.CRASH if workload == WEB else Fault.AGENT
        crashes = self.suffers(node, own, Fault.RUNTIME) or (self.is_late and self.suffers(node, Fault.LATE_CRASH))
        return bool(node) and not (crashes or self.is_off(node))

    def ready_on(self, node):
        ready = Counter({WEB: self.pods.count(node) * self.runs(WEB, node)})
        return +ready + Counter({AGENT: int(self.has_agent and self.runs(AGENT, node))})

    @property
    def ready(self):
        return sum(self.runs(WEB, node) for node in self.pods)

    def is_stuck_on(self, node):
        return any(not self.runs(WEB, node) for on in self.pods if on == node)

    def can_drain(self, node):
        """The budget allows one unavailable pod. A drain leaves an unready pod that it may not evict."""
        evicted = self.ready_on(node)[WEB]
        if not (self.setup.has_budget and evicted):
            return True
        elsewhere = sum(self._room_on(other) for other in self.setup.workers if other != node and self.runs(WEB, other))
        return self.ready - evicted + min(elsewhere, evicted - 1) >= len(self.pods) - 1

    def drain(self, node):
        pods = tuple(PENDING if on == node else on for on in self.pods)
        return replace(self, pods=pods, down=self.down | {node})

    def evict_one(self, node):
        """Return the cluster while the node is cordoned."""
        pods = list(self.pods)
        if self.ready == len(pods):
            pods[pods.index(node)] = PENDING
        return replace(self, pods=tuple(pods), down=frozenset([node]))

    def boot(self, node, *, is_bad):
        return replace(self, down=self.down - {node}, bad=self.bad | {node} if is_bad else self.bad - {node})

    def scale(self, by):
        """A ReplicaSet deletes its unready pods first."""
        pods = sorted((*self.pods, PENDING), key=lambda node: not self.runs(WEB, node))
        return replace(self, pods=tuple(pods[: len(self.pods) + by]))

    def schedule(self):
        """Return each way in which the scheduler can place the pending pods."""
        free = [node for node in self.setup.workers if self._room_on(node)] if PENDING in self.pods else []
        if not free:
            return {replace(self, pods=tuple(sorted(self.pods)))}
        if not self.setup.is_thorough:
            free = [min(free, key=self.pods.count)]
        others = list(self.pods)
        others.remove(PENDING)
        return {placed for node in free for placed in replace(self, pods=(*others, node)).schedule()}

    def _room_on(self, node):
        if self.is_off(node) or self.suffers(node, Fault.UNFIT):
            return 0
        return max(0, (1 if self.suffers(node, Fault.LESS_ROOM) else self.setup.room) - self.pods.count(node))

    def candidate(self, node):
        ready = self.ready_on(node)
        return Candidate(node, node, ready, frozenset(ready) - {AGENT})

    def baselines(self, node):
        ready = self.ready_on(node)
        return [Baseline(key, self.ready if key == WEB else 1, on_node=count) for key, count in ready.items()]

    def meets(self, baseline, node):
        return self.runs(AGENT, node) if baseline.is_per_node else self.ready >= baseline.ready


class Search:
    """Stands for `ShortfallSearch`."""

    def __init__(self, api, changed):
        self._cluster, self._node = api.cluster, changed.name
        self.returned = []

    async def find(self, baselines):
        cluster, found = self._cluster, []
        for baseline in baselines:
            if baseline.is_per_node:
                ready, unready = int(cluster.runs(AGENT, self._node)), [self._node]
            else:
                ready, unready = cluster.ready, [node for node in cluster.pods if not cluster.runs(WEB, node)]
            if ready >= min(baseline.ready, 1 if baseline.is_per_node else len(cluster.pods)):
                self.returned.append(replace(baseline, has_returned=True))
            else:
                found.append(Shortfall(baseline, "", "", [_unready_pod(node) for node in unready], ready=ready))
        return found

    async def explain(self, _):
        return ""


class Counts:
    """Stands for `ReadyPods`."""

    @staticmethod
    async def read(api, _):
        return SimpleNamespace(meets=api.cluster.meets)


@cache
def _unready_pod(node):
    containers = [{"name": "app", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}] if node else []
    return {"metadata": {"uid": node}, "spec": {"nodeName": node}, "status": {"containerStatuses": containers}}
