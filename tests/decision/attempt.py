"""One moment of an attempt, and all that can follow it. The list and the decision are the real ones.

The calls are those of `RecoveryGate`, without its waits. The judgments use only the pods of the cluster.
"""

from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache
from types import SimpleNamespace
from typing import NamedTuple

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload import decision, workload_list
from talos_stacks.lifecycle.workload.record import RecoveryRecord, parse_record
from talos_stacks.lifecycle.workload.shortfalls import ChangedNode
from tests.decision.cluster import AGENT, WEB, Cluster, Counts, Fault, Search

_parse = cache(parse_record)


class Goal(StrEnum):
    REPEAT = "repeat"
    REVERT = "revert"
    WRONG = "wrong correction"
    RIGHT = "right correction"


class ViolationError(Exception):
    """A promise is broken."""


class Situation(NamedTuple):
    """What is left between two attempts.

    ``before`` has how many pods of the Deployment each node had before its first change, and ``wanted`` how many ready
    pods the Deployment is owed.
    """

    cluster: Cluster
    stored: frozenset[tuple[str, str]] = frozenset()
    before: frozenset[tuple[str, int]] = frozenset()
    wanted: int = 0
    may_scale: bool = True


def install(patches):
    """Let `WorkloadList` ask the attempt, which it gets in place of its clients."""

    async def write(attempt, record):
        attempt.stored[record.name] = record.text

    async def update(attempt, name, change):
        record = change(_parse(attempt.stored.get(name, "")))
        attempt.stored[name] = record.text if record else ""

    patches.setattr(workload_list, "ShortfallSearch", Search)
    patches.setattr(workload_list, "ReadyPods", Counts)
    patches.setattr(workload_list, "store", SimpleNamespace(write=write, update=update))


class _List(workload_list.WorkloadList):
    async def api(self, attempt):
        return attempt

    async def _find_changed_node(self, attempt, _, record):
        is_off = attempt.cluster.is_off(record.name) and record.name not in self.history.names
        return ChangedNode(record.name, record.name, NodeRef(record.name, ""), None), is_off


def _run(coroutine):
    """Nothing suspends here, so no event loop is needed."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value
    raise AssertionError("the list has waited for something")


@dataclass
class Attempt:
    """``down`` has the ready pods that each node of the batch took with it, if the Deployment was whole then."""

    goal: Goal
    kind: str
    cluster: Cluster
    stored: dict
    before: dict
    wanted: int
    may_scale: bool
    todo: frozenset
    workloads: _List
    down: dict
    waiting: frozenset = frozenset()
    has_failed: bool = False
    story: tuple = ()
    may_be_killed: bool = False

    @classmethod
    def begin(cls, situation, goal, kind, story):
        cluster, stored, before, wanted, may_scale = situation
        todo = frozenset(cluster.setup.workers)
        if goal is Goal.REVERT:
            todo = cluster.bad
        elif goal is Goal.REPEAT and kind:  # An update skips the nodes that have its change, and `reboot` does not.
            todo -= cluster.bad
        state = dict(stored), dict(before), wanted, may_scale
        attempt = cls(goal, kind, cluster, *state, todo, _List((), (), 1), {}, story=(*story, f"{goal}: {kind}"))
        attempt.may_be_killed = cluster.setup.is_thorough and not story
        _run(attempt.workloads.read(attempt, {name: _parse(text) for name, text in stored}))
        return attempt

    @property
    def key(self):
        """What the future depends on."""
        workloads, history = self.workloads, vars(self.workloads.history).values()
        tables = self.stored, self.before, self.down, workloads.records, workloads.changing, workloads.returned
        frozen = (frozenset(it.items() if isinstance(it, dict) else it) for it in (*tables, *history))
        return self.cluster, self.wanted, self.may_scale, self.todo, self.waiting, self.has_failed, *frozen

    def successors(self):
        """Yield the next moments, and a Situation for each way in which the attempt can end without success now."""
        active = self.down.keys() | self.waiting
        ended = [attempt for node in sorted(self.waiting) for attempt in self._next(f"{node} waits")._end_wait(node)]
        passed = [attempt for attempt in ended if attempt.has_failed == self.has_failed]
        if passed and not self.cluster.setup.is_thorough:  # Nothing happens between two polls.
            yield passed[0]
            return
        yield from ended
        yield from self._events()
        if self.waiting and self.may_be_killed:
            yield self._next("is killed")._situation()
        for node in self.down:
            yield from self._next(f"{node} boots")._boot(node)
        has_begun = False
        if self.todo and not self.has_failed and len(active) < self.cluster.setup.at_once:
            for attempt in self._begin_nodes():
                has_begun = True
                yield attempt
        if not (active or has_begun):
            yield from self._next("ends")._end()

    def _events(self):
        cluster = self.cluster
        if not cluster.is_late and any(cluster.suffers(node, Fault.LATE_CRASH) for node in cluster.bad):
            yield from self._next("pods begin to crash")._with(replace(cluster, is_late=True))
        if self.may_scale and cluster.setup.scales_by and self.before:
            attempt = self._next("is scaled")
            attempt.may_scale = False
            yield from attempt._with(cluster.scale(cluster.setup.scales_by))

    def _begin_nodes(self):
        looked = self._next("")
        missing = _run(looked.workloads.look(looked))
        stuck, damaged = decision.find_repair_order(missing)
        change, free = decision.Change([self.kind] if self.kind else []), []
        for node in sorted(self.todo, key=lambda node: (node not in stuck, node not in damaged, node)):
            own = replace(change, is_repair=self.cluster.is_off(node))
            if not decision.find_obstacle(own, self.cluster.candidate(node), missing, ()):
                free.append(node)
        needs_step = self._can_repair and missing and not (self.down or self.waiting)
        if needs_step and not (free and self.cluster.can_drain(free[0])):
            self._violate("a repair has no next step")
        for node in free if self.cluster.setup.is_thorough else free[:1]:
            attempt = looked._next(f"{node} is drained")
            yield from attempt._take_down(node) if self.cluster.can_drain(node) else attempt._fail_drain(node)

    @property
    def _can_repair(self):
        return self.goal in (Goal.REVERT, Goal.RIGHT)

    def _take_down(self, node):
        cluster = self.cluster
        short, ready = self._find_short(), cluster.ready_on(node)
        is_damaged = cluster.is_off(node) or cluster.is_stuck_on(node) or (cluster.has_agent and not ready[AGENT])
        is_damaged |= WEB in short and ready[WEB] < self.before.get(node, 0)
        if short and not is_damaged and (node not in self.before or not short.isdisjoint(ready)):
            self._violate("a healthy node goes down while a workload is short")
        self.before[node] = max(self.before.get(node, 0), ready[WEB])
        self.wanted = self.wanted or (cluster.ready + sum(self.down.values()) if ready[WEB] else 0)
        self.down[node] = 0 if WEB in short else ready[WEB]
        self.todo -= {node}
        self._record(node)
        return self._with(cluster.drain(node))

    def _fail_drain(self, node):
        """The budget may allow one eviction. The drain times out once no node of its batch is down."""
        if self.down:
            return
        self._record(node)
        self.wanted, self.has_failed = self.wanted or self.cluster.ready, True
        for attempt in self._with(self.cluster.evict_one(node)):
            for uncordoned in attempt._with(replace(attempt.cluster, down=frozenset())):
                uncordoned._abandon(node)
                yield uncordoned

    def _record(self, node):
        workloads = self.workloads
        steps = workloads.history.begin(node, node, [self.kind] if self.kind else [])
        if baselines := tuple(map(workloads.with_batch, self.cluster.baselines(node))):
            _run(workloads.begin(self, RecoveryRecord(node, node, NodeRef(node, ""), frozenset(), baselines, steps)))

    def _abandon(self, node):
        workloads = self.workloads
        if record := workloads.changing.get(node):
            _run(workloads.end(self, record, _run(workloads.observe(self, workloads.add(record)))))

    def _boot(self, node):
        del self.down[node]
        for attempt in self._with(self.cluster.boot(node, is_bad=not self._can_repair)):
            workloads = attempt.workloads
            if attempt.cluster.is_off(node):  # The health gate fails.
                attempt.has_failed = True
                attempt._abandon(node)
            else:
                workloads.history.complete(node)
                if record := workloads.changing.get(node):
                    workloads.add(record)
                    attempt.waiting |= {node}
            yield attempt

    def _end_wait(self, node):
        """The wait passes, or times out once no node of its batch is down."""
        record = self.workloads.changing[node]
        missing = _run(self.workloads.observe(self, node))
        has_failed = self.workloads.find_own(missing) is not None
        if not (has_failed and self.down):
            _run(self.workloads.end(self, record, None if has_failed else missing))
            self.waiting -= {node}
            self.has_failed |= has_failed
            yield self

    def _end(self):
        if _run(self.workloads.look(self)) or self.todo or self.has_failed:
            if self._can_repair and not (self.todo or self.has_failed):
                self._violate("a repair has changed all nodes, and fails")
            yield self._situation()
        elif self._find_short():
            self._violate("the attempt succeeds while a workload is short")

    def _find_short(self):
        """The batch may take pods down. A DaemonSet is not missing on a node that is off."""
        cluster, short = self.cluster, set()
        if cluster.ready + sum(self.down.values()) < min(self.wanted, len(cluster.pods)):
            short.add(WEB)
        if cluster.has_agent and not all(cluster.runs(AGENT, node) or cluster.is_off(node) for node in self.before):
            short.add(AGENT)
        return short

    def _situation(self):
        """A node that is down boots without its change. What is back and not on the list is no longer owed."""
        cluster = self.cluster
        for node in self.down:
            cluster = cluster.boot(node, is_bad=node in cluster.bad)
        stored = frozenset((node, text) for node, text in self.stored.items() if text)
        is_forgotten = self.story[-1] == "is killed" and not any(WEB.name in text for _, text in stored)
        wanted = 0 if is_forgotten or cluster.ready >= min(self.wanted, len(cluster.pods)) else self.wanted
        before, may_scale = frozenset(self.before.items()), self.may_scale and cluster.setup.is_thorough
        return [Situation(it, stored, before, wanted, may_scale) for it in cluster.schedule()], self.story

    def _with(self, cluster):
        placements = cluster.schedule()
        for attempt, placed in zip(
            [self, *(self._next("") for _ in range(len(placements) - 1))], placements, strict=True
        ):
            attempt.cluster, attempt.story = placed, (*attempt.story, f"pods on {placed.pods}")
            yield attempt

    def _next(self, event):
        attempt = _copy_tables(self)
        attempt.workloads = _copy_tables(self.workloads)
        attempt.workloads.history = _copy_tables(self.workloads.history)
        attempt.story = (*self.story, event) if event else self.story
        return attempt

    def _violate(self, promise):
        raise ViolationError("\n".join([promise, str(self.cluster.setup), *self.story, str(self.cluster)]))


def _copy_tables(original):
    other = object.__new__(type(original))
    other.__dict__ = {name: it.copy() if type(it) in (dict, set) else it for name, it in vars(original).items()}
    return other
