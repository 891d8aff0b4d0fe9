"""Play a scenario, and judge the promises from the pods of the simulated cluster alone.

1. Success means that every workload is back.
2. While a workload is short, no node that the rollout had not changed goes down, unless its drain costs no ready pod.
   No repetition or wrong correction takes the ready pods of a short workload from a further node.
3. A revert or a right correction goes through, and starts where pods are stuck.
   A control plane with a pod that is needed goes down only for the kind of step that it has already taken.
4. A healthy cluster is never stopped, unless the last pod of a rolling update starts after the timeout.
"""

from collections import Counter, defaultdict

from talos_stacks.clients.kubernetes.pods import is_ready
from tests.search.workloads.scenario import Attempt, Effect, Incident, Kind, Reaction
from tests.search.workloads.world import World

_REPAIRS = (Reaction.REVERT, Reaction.RIGHT)


class Oracle:
    """``violations`` has each broken promise, beginning with its number. ``story`` says what has happened when."""

    def __init__(self, memory, scenario):
        self.violations = []
        self.story = []
        self._world = World(memory, scenario, self)
        self._scenario = scenario
        self._attempt = Attempt(Reaction.CONTINUE)
        self._title = f"the first {scenario.kind}"
        self._wanted = {}  # the ready pods of each workload when the first of its nodes began
        self._had_pods = defaultdict(Counter)  # the most ready pods, by workload, that a node had when it began
        self._changed = set()
        self._changing = set()  # the nodes between their drain and their boot
        self._order = []  # the nodes that this attempt has begun
        self._short = set()  # the workloads that have not been back since they were last found short
        self._rolling = set()

    async def play(self):
        error = await self._update()
        for number, attempt in enumerate(self._scenario.attempts, 2):
            if not error:
                return
            self._forget_what_is_back()
            self._attempt, self._title = attempt, f"attempt {number}, {attempt},"
            self._world.prepare(attempt)
            self._forget_held_nodes()
            error = await self._update()

    def begin_change(self, node, is_live):
        self._tell(f"{node} begins")
        self._judge_beginning(node, self._find_short(), is_live)
        self._order.append(node)
        self._changing.add(node)
        for name in self._world.controllers.keys() - self._rolling:
            ready = self._ready_on(name)
            if node in ready:
                self._wanted.setdefault(name, len(ready))
                self._had_pods[node][name] = max(self._had_pods[node][name], ready.count(node))

    def end_change(self, node, is_made):
        self._tell(f"{node} is changed" if is_made else f"{node} is not changed")
        self._short &= self._missing(self._had_pods)
        self._changing.discard(node)
        if is_made:
            self._changed.add(node)

    def note(self, event):
        """The team answers for a workload that it updates."""
        self._tell(f"{event.incident}: {event.target}")
        if event.incident is Incident.ROLLING_UPDATE:
            self._rolling.add(event.target)

    async def _update(self):
        world = self._world
        self._order = []
        self._tell(f"{self._title} starts for {', '.join(world.pending) or 'no node'}")
        stuck = {node for name in self._find_short() for node in self._unready_on(name)}
        stuck &= (self._changed & world.pending.keys()) - {"cp1"}
        error = await world.update()
        self._tell(f"{self._title} ends: {error or 'success'}")
        if not error:
            self._judge_success()
        elif not world.fault and not world.dead and not self._awaits_end_of_rolling_update(error):
            self._violate(4, f"has failed in a healthy cluster: {error}")
        if self._can_repair():
            self._judge_repair(error, stuck)
        return error

    def _judge_success(self):
        if self._attempt.reaction in _REPAIRS:  # for a pod that had crashed between the two updates
            self._world.memory.clock.advance(self._scenario.start_seconds)
        if missing := self._missing(self._had_pods):
            self._violate(1, f"has succeeded without {sorted(missing)}")

    def _can_repair(self):
        world, reaction = self._world, self._attempt.reaction
        if reaction not in _REPAIRS or not world.fault or world.dead:
            return False
        return reaction is Reaction.RIGHT or world.fault.effect is not Effect.LOST_LABEL

    def _judge_repair(self, error, stuck):
        # A pod that no Node accepts any longer stays, unless the config changes its label. No config here has labels.
        keeps_last_pod = self._world.fault.effect is Effect.LOST_LABEL and "replacement cannot be scheduled" in error
        if error and not keeps_last_pod and not self._spares_control_plane(error):
            self._violate(3, f"has failed: {error}")
        first = [name for name in self._order if name != "cp1"][: self._scenario.at_once]
        may_have_moved = self._scenario.uses_control_plane  # The control plane goes first, and its drain moves pods.
        if first and stuck and not may_have_moved and stuck.isdisjoint(first):
            self._violate(3, f"has begun with {first}, but the pods are stuck on {sorted(stuck)}")

    def _spares_control_plane(self, error):
        """Nothing tells a correction of another kind from a further change, whose drain would cost a ready pod."""
        kinds = self._world.pending.get("cp1")
        is_other_kind = kinds not in ([Kind.LIVE_CONFIG], [self._scenario.kind])
        is_needed = any("cp1" in self._ready_on(name) for name in self._find_short() if not self._is_daemon_set(name))
        return "cp1 was not changed" in error and is_other_kind and is_needed

    def _awaits_end_of_rolling_update(self, error):
        """Once no old pod is left, Kubernetes shows no update that could account for the pod that is starting."""
        awaited = (name for name in self._rolling if f"/{name} to have" in error and self._unready_on(name))
        controllers = (self._world.controllers[name] for name in awaited)
        return any(item["status"]["updatedReplicas"] == item["spec"]["replicas"] for item in controllers)

    def _judge_beginning(self, node, short, is_live):
        serving = {name for name in self._world.controllers if node in self._ready_on(name)}
        evicted = {name for name in serving if not self._is_daemon_set(name)}
        if short and evicted and not is_live and node not in self._changed:
            self._violate(2, f"has taken down the unchanged {node} while {sorted(short)} lacked pods")
        elif short & serving and self._is_spreading(node, is_live) and not self._is_damaged(node, short):
            self._violate(2, f"has taken pods of {sorted(short & serving)} from the further node {node}")

    def _is_spreading(self, node, is_live):
        """The repair of the workers has to pass the control plane, and nothing tells it from a wrong correction."""
        if self._attempt.reaction in _REPAIRS or (node == "cp1" and node in self._changed):
            return False
        brings_fault = node not in self._changed and self._scenario.kind in self._world.pending[node]
        return brings_fault or not is_live

    def _is_damaged(self, node, short):
        """Return whether a pod of a short workload is stuck on the node, or was lost in its change."""
        had = self._had_pods[node] if node in self._changed else Counter()
        return any(node in self._unready_on(name) or self._ready_on(name).count(node) < had[name] for name in short)

    def _find_short(self):
        """A workload that was short before a node of the batch began stays short until it is back."""
        finished = self._had_pods.keys() - self._batch()
        found = {name for name in self._missing(finished) if not self._is_down_with_batch(name, finished)}
        self._short = found | (self._short & self._missing(self._had_pods))
        return self._short

    def _batch(self):
        """A node that has booted takes its pods back only once it is uncordoned."""
        return self._changing | (set(self._order) & set(self._world.memory.kubernetes.cordoned))

    def _missing(self, nodes):
        """Return the workloads that had a pod on one of these nodes, and are not back."""
        missing = set()
        for node in nodes:
            for name in self._had_pods[node].keys() - self._rolling:
                ready = self._ready_on(name)
                if node not in ready if self._is_daemon_set(name) else len(ready) < self._needed(name):
                    missing.add(name)
        return missing

    def _needed(self, name):
        return min(self._wanted[name], self._world.controllers[name]["spec"]["replicas"])

    def _forget_what_is_back(self):
        """No check sees a pod that fails after an update has ended."""
        back = self._wanted.keys() - self._missing(self._had_pods)
        for name in back:
            del self._wanted[name]
            for had in self._had_pods.values():
                del had[name]

    def _forget_held_nodes(self):
        """With a hold, the user accepts the loss of the node's pods."""
        for node in self._world.held:
            lost = self._had_pods.pop(node, {})
            for name in self._wanted:
                if name in lost or node in self._unready_on(name):
                    self._wanted[name] = min(self._wanted[name], len(self._ready_on(name)))

    def _is_down_with_batch(self, name, finished):
        """The nodes of a batch take pods down by design. A pod that crashes on a finished node is something else."""
        is_shared = any(name in self._had_pods[node] for node in self._batch())
        statuses = (pod["status"] for pod in self._pods(name) if pod["spec"].get("nodeName") in finished)
        crashes = any("CrashLoopBackOff" in str(status) for status in statuses)
        return is_shared and not crashes and not self._is_daemon_set(name)

    def _is_daemon_set(self, name):
        return self._world.controllers[name]["kind"] == "DaemonSet"

    def _pods(self, name):
        self._world.memory.workloads.reconcile()
        return self._world.memory.workloads.pods_of(self._world.controllers[name])

    def _is_serving(self, pod):
        """The status of a pod stays as it was until Kubernetes notices that its machine is off."""
        return is_ready(pod) and self._world.memory[pod["spec"]["nodeName"]].is_on

    def _ready_on(self, name):
        return [pod["spec"]["nodeName"] for pod in self._pods(name) if self._is_serving(pod)]

    def _unready_on(self, name):
        return [pod["spec"].get("nodeName") for pod in self._pods(name) if not self._is_serving(pod)]

    def _violate(self, promise, text):
        self.violations.append(f"{promise}: {self._title} {text}")
        self._tell(f"VIOLATION of promise {promise}")

    def _tell(self, text):
        """Each line ends with the node of each pod. A pod that is not ready is in brackets."""
        pods = []
        for name in self._world.controllers:
            unready = [f"[{node or 'pending'}]" for node in self._unready_on(name)]
            pods.append(" ".join([f"{name}:", *sorted(self._ready_on(name)), *sorted(unready)]))
        self.story.append(f"{self._world.memory.clock.now:5.1f} {text} | {'; '.join(pods)}")
