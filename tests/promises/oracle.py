"""Play a scenario, and judge the promises from the pods of the simulated cluster alone."""

from talos_stacks.clients.kubernetes.pods import is_ready
from tests.promises.scenario import Reaction
from tests.promises.world import World


class Oracle:
    """``violations`` has each broken promise, beginning with its number."""

    def __init__(self, memory, scenario):
        self.violations = []
        self._world = World(memory, scenario)
        self._scenario = scenario
        self._wanted = {name: len(self._ready_on(name)) for name in self._world.controllers}
        self._had_pods = {}  # the workloads with a ready pod on each node when its last change began

    async def play(self):
        scenario, world = self._scenario, self._world
        error = await self._update(list(world.memory.machines))
        if error and not scenario.fault:
            self.violations.append(f"4: the update has failed without a fault: {error}")
        for reaction in scenario.reactions:
            if not error:
                return
            world.memory.clock.advance(0.5)
            if reaction is Reaction.REVERT:
                await self._revert()
                return
            if reaction is Reaction.FIX:
                world.fix()
            error = await self._update([name for name in world.memory.machines if name not in world.changed])
            if error and reaction is Reaction.FIX:
                self.violations.append(f"4: the update has failed after the fix: {error}")

    async def _update(self, names):
        error = await self._world.update(names, self._begin_change)
        if not error and (missing := self._missing(self._world.changed)):
            self.violations.append(f"1: the update has succeeded without {missing}")
        return error

    async def _revert(self):
        world = self._world
        workers = {name for name in world.changed if name != "cp1"}
        stuck = workers & {node for name in self._missing(world.changed) for node in self._unready_on(name)}
        order = []
        error = await world.update(list(world.changed), order.append, is_revert=True)
        world.memory.clock.advance(self._scenario.start_seconds)  # for a pod that had crashed between the two updates
        if error:
            self.violations.append(f"3: the revert has failed: {error}")
        elif missing := self._missing(self._had_pods):
            self.violations.append(f"1: the revert has succeeded without {missing}")
        first = [name for name in order if name != "cp1"][: self._scenario.at_once]
        may_have_moved = self._scenario.uses_control_plane  # The control plane goes first, and its drain moves pods.
        if stuck and not may_have_moved and stuck.isdisjoint(first):
            self.violations.append(f"3: the revert has begun with {first}, but the pods are stuck on {sorted(stuck)}")

    def _begin_change(self, node):
        world = self._world
        finished = world.changed.keys() - world.changing
        missing = [name for name in self._missing(finished) if not self._is_down_with_batch(name, finished)]
        if missing and not self._has_only_stuck_pods(node, missing):
            self.violations.append(f"2: {node} has begun its change while {missing} lacked pods")
        self._had_pods[node] = {name for name in world.controllers if node in self._ready_on(name)}

    def _missing(self, nodes):
        """Return the workloads that had a pod on one of these nodes, and are not back."""
        missing = set()
        for node in nodes:
            for name in self._had_pods[node]:
                ready = self._ready_on(name)
                if node not in ready if self._is_daemon_set(name) else len(ready) < self._wanted[name]:
                    missing.add(name)
        return sorted(missing)

    def _is_down_with_batch(self, name, finished):
        """The nodes of a batch take pods down by design. A pod that crashes on a finished node is something else."""
        is_shared = any(name in self._had_pods[node] for node in self._world.changing)
        statuses = (pod["status"] for pod in self._pods(name) if pod["spec"].get("nodeName") in finished)
        crashes = any("CrashLoopBackOff" in str(status) for status in statuses)
        return is_shared and not crashes and not self._is_daemon_set(name)

    def _has_only_stuck_pods(self, node, missing):
        """Such a node is not healthy, and its drain can do no harm."""
        movable = [name for name in self._world.controllers if not self._is_daemon_set(name)]
        is_stuck = any(node in self._unready_on(name) for name in movable if name in missing)
        is_harmless = not any(node in self._ready_on(name) for name in movable)
        return is_stuck and is_harmless

    def _is_daemon_set(self, name):
        return self._world.controllers[name]["kind"] == "DaemonSet"

    def _pods(self, name):
        self._world.memory.workloads.reconcile()
        return self._world.memory.workloads.pods_of(self._world.controllers[name])

    def _ready_on(self, name):
        return [pod["spec"]["nodeName"] for pod in self._pods(name) if is_ready(pod)]

    def _unready_on(self, name):
        return [pod["spec"].get("nodeName") for pod in self._pods(name) if not is_ready(pod)]
