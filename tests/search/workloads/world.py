"""The cluster of a scenario, the user's stack file, and what each change does to the pods."""

import asyncio
from collections import Counter

from tests.search.workloads.product import Run
from tests.search.workloads.scenario import BOOT_SECONDS, TIMEOUT, Effect, Incident, Kind, Reaction

_APPLY_SECONDS = 0.125
_NO_SANDBOX = "failed to start shim"


class World:
    """``observer`` has ``begin_change(node, is_live)``, ``end_change(node, is_made)`` and ``note(event)``.

    Attributes:
        dead: The nodes that have died.
        held: The nodes that the stack file holds.
    """

    def __init__(self, memory, scenario, observer):
        self.memory = memory.populate(1, scenario.workers)
        self.fault = None
        self.controllers = {}
        self.dead = set()
        self.held = set()
        self._scenario = scenario
        self._observer = observer
        self._desired = Counter([scenario.kind])  # a number for each value of a setting, and 0 for the original one
        self._skipped = {}  # the nodes that the last change of each kind leaves out
        self._applied = {name: Counter() for name in memory.machines}
        self._cure = None  # the kind and the value of the right correction
        self._spoiled = {}  # since when the fault is on each node
        self._worker_changes = 0
        memory.max_calls = 50_000
        memory.kubernetes.pods.clear()
        memory.workloads.uses_control_planes = scenario.uses_control_plane
        self._apply_fault()
        for workload in scenario.workloads:
            self._add(workload)
        memory.clock.advance(10)
        memory.workloads.start_seconds = scenario.start_seconds
        memory.workloads.crashes = self._crashes
        self.fault = scenario.fault
        if self.fault and self.fault.effect is Effect.LOST_LABEL:
            self._spoiled = dict.fromkeys(memory.machines, memory.clock.now)
            self._apply_fault()

    @property
    def pending(self):
        """The kinds of change that each node still lacks."""
        differences = {
            name: [kind for kind in Kind if self._lacks(name, kind)] for name in self._applied if name not in self.held
        }
        return {name: kinds for name, kinds in differences.items() if kinds}

    def prepare(self, attempt):
        """Do what the user does before a further attempt."""
        self.memory.clock.advance(0.5)
        event = self._scenario.event
        if event and event.incident is Incident.HELD_DEATH:
            self.held = set(self.dead)
        match attempt.reaction:
            case Reaction.REPEAT if Kind.REBOOT in self._desired:
                self._desired[Kind.REBOOT] += 1
            case Reaction.FIX:
                self._fix()
            case Reaction.REVERT:
                self._desired = Counter(dict.fromkeys(self._desired, 0))
                self._skipped.clear()
            case Reaction.WRONG | Reaction.RIGHT:
                del self._desired[Kind.REBOOT]
                self._desired[attempt.kind] += 1
                self._skipped[attempt.kind] = attempt.skips
                if attempt.reaction is Reaction.RIGHT:
                    self._cure = (attempt.kind, self._desired[attempt.kind])

    async def update(self):
        """Run the update or the `reboot`, and return its first error."""
        return await Run(self.memory, self._scenario.at_once, self.pending, self.held, self._change).play()

    def _lacks(self, name, kind):
        is_meant = kind in self._desired and name not in self._skipped.get(kind, ())
        return is_meant and self._applied[name][kind] != self._desired[kind]

    def _add(self, workload):
        workloads = self.memory.workloads
        selector = {} if workload.kind == "DaemonSet" else {workload.name: "yes"}
        controller = workloads.add(
            workload.name, workload.kind, workload.replicas, one_per_node=workload.one_per_node, nodeSelector=selector
        )
        controller["spec"]["minReadySeconds"] = workload.min_ready_seconds
        if workload.has_budget:
            workloads.budgets.add(controller, maxUnavailable=1)
        self.controllers[workload.name] = controller

    def _fix(self):
        self.fault = None
        self._apply_fault()
        for name in self.dead:
            self.memory[name].boot()
        self.dead, self.held = set(), set()

    async def _change(self, name, drain):
        kinds = self.pending[name]
        is_live = kinds == [Kind.LIVE_CONFIG]
        seconds = _APPLY_SECONDS if is_live else BOOT_SECONDS
        is_made = False
        self._observer.begin_change(name, is_live)
        try:
            if not is_live:
                await drain()
                self._power_off(name)
            await asyncio.sleep(seconds / 2)
            self._count_change(name)
            await asyncio.sleep(seconds / 2)
            if not is_live and name not in self.dead:
                self.memory[name].boot()
            self._take(name, kinds, has_rebooted=not is_live)
            is_made = True
        finally:
            self._observer.end_change(name, is_made)

    def _power_off(self, name):
        if self._scenario.is_reboot_noticed:
            self.memory[name].power_off()
        else:
            self.memory[name].is_on = False

    def _take(self, name, kinds, *, has_rebooted):
        """If the first change is a plain reboot, the fault has been waiting for any reboot."""
        applied, first = self._applied[name], self._scenario.kind
        for kind in kinds:
            applied[kind] = self._desired[kind]
        is_independent = self.fault and self.fault.effect is Effect.LOST_LABEL
        if self._cure and applied[self._cure[0]] == self._cure[1]:
            self._spoiled.pop(name, None)
        elif has_rebooted if first is Kind.REBOOT else applied[first]:
            self._spoiled.setdefault(name, self.memory.clock.now)
        elif first is not Kind.REBOOT and not is_independent:
            self._spoiled.pop(name, None)
        self._apply_fault()

    def _count_change(self, name):
        event, workloads = self._scenario.event, self.memory.workloads
        self._worker_changes += name != "cp1"
        if name == "cp1" or not event or event.step != self._worker_changes:
            return
        controller = self.controllers.get(event.target)
        match event.incident:
            case Incident.SCALE_UP | Incident.SCALE_DOWN:
                difference = 1 if event.incident is Incident.SCALE_UP else -1
                workloads.update(controller, replicas=controller["spec"]["replicas"] + difference)
            case Incident.ROLLING_UPDATE:
                workloads.slow_starts[event.target] = TIMEOUT * 0.3  # as three minutes are to the default
                workloads.roll(controller)
            case Incident.DEATH | Incident.HELD_DEATH:
                self.dead.add(event.target)
                self.memory[event.target].power_off()
        self.memory.changes.append(f"{event.incident}: {event.target}")
        self._observer.note(event)

    def _is_hit(self, node, *effects):
        return self.fault and self.fault.effect in effects and node in self.fault.nodes and node in self._spoiled

    def _apply_fault(self):
        workloads = self.memory.workloads
        workloads.broken = {node: _NO_SANDBOX for node in self._spoiled if self._is_hit(node, Effect.NO_RUNTIME)}
        for node in self.memory.machines:
            unfit = self.fault.workloads if self._is_hit(node, Effect.UNSCHEDULABLE, Effect.LOST_LABEL) else ()
            names = [
                item.name for item in self._scenario.workloads if item.name not in unfit and node not in item.avoids
            ]
            workloads.label(node, **dict.fromkeys(names, "yes"))
        self.memory.changes.append(f"fault on {sorted(self._spoiled)}")

    def _crashes(self, pod, started):
        node = pod["spec"]["nodeName"]
        if not self._is_hit(node, Effect.CRASH, Effect.NEW_PODS_CRASH):
            return False
        if pod["metadata"]["labels"]["app"] not in self.fault.workloads:
            return False
        if self.fault.effect is Effect.NEW_PODS_CRASH and started < self._spoiled[node]:
            return False
        return self.memory.clock.now >= max(started, self._spoiled[node]) + self.fault.delay
