"""Poll the health checks of the workload.

A status counts only if it is known to be newer than the start of the wait, and so newer than every earlier disruption.

An unhealthy volume or database holds up a node that has a good copy of it. If it has lost a copy since a drain, it
holds up every node. One that only lacks copies which it also lacked before passes, as long as it has two good ones.
"""

import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.workload import presets
from talos_stacks.lifecycle.workload.copy_record import CopyRecord, Counts
from talos_stacks.lifecycle.workload.longhorn import REPAIR_SECONDS
from talos_stacks.lifecycle.workload.presets import CheckError, Health, Healths
from talos_stacks.lifecycle.workload.spec import GUIDE, SKIP, Check
lazy from talos_stacks.lifecycle.workload.expressions import Expressions

NO_MATCH_SECONDS = 30.0
"""How long a check may select nothing before that is final. A controller may be recreating its pods."""
UNPROVEN_SECONDS = 60.0
"""How long an object must stay healthy if nothing shows the age of its status."""
_SKIP_HINT = f"to skip the checks once, set {SKIP}=1 ({GUIDE})"
_HINT = f"repair the workload or raise rollout.healthCheckTimeout, then run the command again; {_SKIP_HINT}"
_CONFIG_HINT = f"install what is missing, or correct rollout.healthChecks; {_SKIP_HINT}"


@dataclass(frozen=True)
class Scope:
    """What a wait is about.

    Attributes:
        node: The Node whose outage the wait precedes or follows. Without one, the objects on all nodes count.
        is_going_down: The wait precedes the outage.
        excluded_namespaces: The applications whose volumes and databases a preset ignores.
    """

    node: str = ""
    is_going_down: bool = False
    excluded_namespaces: Collection[str] = ()

    def is_held_up_by(self, health: Health, recorded: int | None) -> bool:
        """``recorded`` is how many good copies the object had before a drain from which it has yet to recover."""
        if health.problem in ("", presets.UNPROVEN):
            return False
        if self.is_going_down and health.lacks_only(self.node, recorded or len(health.copies)):
            return False
        if self.node and recorded is None and not (health.is_everywhere or health.has_good_copy_on(self.node)):
            return False
        return not (health.is_settled and health.good >= max(recorded or 0, 2))


_WHOLE_CLUSTER = Scope()


class WorkloadProbe:
    """The polls of one wait. Without ``needs_proof``, a healthy status passes however old it is."""

    def __init__(
        self,
        checks: Sequence[Check],
        scope: Scope = _WHOLE_CLUSTER,
        *,
        needs_proof: bool = True,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._probes = [_CheckProbe(check, scope, needs_proof, clock) for check in checks]
        self._reads_record = any(probe.counts_copies for probe in self._probes)
        self._settles_record = bool(scope.node) and not scope.is_going_down

    @property
    def copies_at_stake(self) -> Counts:
        """The counts of the objects that had a good copy on the Node at the last poll."""
        return {name: count for probe in self._probes for name, count in probe.copies_at_stake.items()}

    async def poll(self, client: Client) -> Unmet | None:
        """Poll every check, and return the most serious result that is not a pass.

        A pass after an outage removes the entries of the finished drains from the `CopyRecord`.
        """
        try:
            record = await CopyRecord.read(client) if self._reads_record else CopyRecord({})
            finished = await record.without_drained(client) if self._settles_record else CopyRecord({})
            results = [unmet for probe in self._probes if (unmet := await probe.poll(client, record.counts))]
            if not results:
                await finished.remove(client)
        except KubernetesError as error:
            return Unmet(str(error), _HINT, "the record of the copies before a drain")
        return min(results, key=lambda unmet: (not unmet.final, unmet.final_after), default=None)


class _CheckProbe:
    """One check, with the heartbeats that it saw first and the time since which it passes."""

    def __init__(self, check: Check, scope: Scope, needs_proof: bool, clock: Callable[[], float]) -> None:
        self._scope = scope
        self._preset = preset = presets.PRESETS.get(check.preset)
        self.counts_copies = bool(preset and preset.counts_copies)
        self.copies_at_stake: Counts = {}
        self._check = replace(check, api_version=preset.api_version, kind=preset.kind) if preset else check
        self._needs_proof, self._clock = needs_proof, clock
        self._subject = f"the health check of {presets.describe_selection(self._check)}"
        self._first_heartbeats: dict[Reference, object] = {}
        self._passes_since: float | None = None
        self._is_unproven = False
        self._expressions = None
        if not preset:
            self._expressions = Expressions(check)

    async def poll(self, client: Client, recorded: Counts) -> Unmet | None:
        since, self._passes_since = self._passes_since, None  # also if the poll is canceled
        try:
            unmet = await self._find_unmet(client, recorded)
        except CheckError as error:
            return Unmet(str(error), _CONFIG_HINT, self._subject, final=True)
        except KubernetesError as error:
            return Unmet(str(error), _HINT, self._subject, final=error.status == HTTPStatus.BAD_REQUEST)
        if unmet or not self._needs_proof:
            return unmet
        self._passes_since = self._clock() if since is None else since
        held = self._clock() - self._passes_since
        wanted = max(self._check.hold_for, UNPROVEN_SECONDS if self._is_unproven else 0)
        if held < wanted:
            return Unmet(f"it has passed for {held:.0f} s", _HINT, f"{self._subject} to pass for {wanted:.0f} s")
        return None

    async def _find_unmet(self, client: Client, recorded: Counts) -> Unmet | None:
        objects = await presets.select(client, self._check)
        if not objects and not (self._preset and await self._preset.is_idle(client, self._check)):
            seen = f"there is no {presets.describe_selection(self._check)}"
            return Unmet(seen, _CONFIG_HINT, self._subject, final_after=NO_MATCH_SECONDS)
        healths = await self._judge(client, [obj for obj in objects if not presets.is_being_deleted(obj)])
        judged = [obj for obj in objects if presets.reference(obj) in healths]
        stale = [presets.reference(obj) for obj in judged if self._needs_proof and self._is_stale(obj)]
        self._is_unproven = any(health.problem == presets.UNPROVEN for health in healths.values())
        if self.counts_copies:
            at_stake = (name for name in healths if healths[name].has_good_copy_on(self._scope.node))
            self.copies_at_stake = {str(name): healths[name].good for name in at_stake}
        if unhealthy := [name for name in healths if self._scope.is_held_up_by(healths[name], recorded.get(str(name)))]:
            name = min(unhealthy, key=lambda name: not healths[name].remedy)
            seen = f"{len(unhealthy)} of {len(objects)} objects are unhealthy"
            return self._explain(name, healths[name], seen, follows_drain=str(name) in recorded)
        if stale:
            return Unmet("its last report may predate a disruption", _HINT, f"a new status of {stale[0]}")
        return None

    def _explain(self, name: Reference, health: Health, seen: str, *, follows_drain: bool) -> Unmet:
        """After a drain, a state can look lasting only because the operator has not yet seen the node return."""
        waiting_for = f"{name} to be healthy ({health.problem})"
        if not health.remedy:
            return Unmet(seen, f"{_HINT}{self._describe_opt_out(health)}", waiting_for)
        hint = f"{health.remedy}, then run the command again; {_SKIP_HINT}{self._describe_opt_out(health)}"
        return Unmet(seen, hint, waiting_for, final=not follows_drain, final_after=REPAIR_SECONDS)

    def _describe_opt_out(self, health: Health) -> str:
        if health.application:
            return f"; to ignore it permanently, add {health.application} to rollout.workloadCheck.excludeNamespaces"
        if self._preset:
            entry = f"{{preset: {self._check.preset}, enabled: false}}"
            return f"; to ignore it permanently, add `{entry}` to rollout.healthChecks"
        return ""

    async def _judge(self, client: Client, objects: Sequence[Object]) -> Healths:
        if expressions := self._expressions:
            return {presets.reference(obj): Health(expressions.problem(obj), is_everywhere=True) for obj in objects}
        healths = await presets.PRESETS[self._check.preset].judge(client, objects)
        excluded = set(self._scope.excluded_namespaces) - {self._check.namespace}
        return {name: health for name, health in healths.items() if health.application not in excluded}

    def _is_stale(self, obj: Object) -> bool:
        if self._preset and self._preset.heartbeat:
            heartbeat = presets.field_of(obj, self._preset.heartbeat)
        elif self._expressions and self._check.heartbeat:
            heartbeat = self._expressions.heartbeat(obj)
        else:
            return False
        return self._first_heartbeats.setdefault(presets.reference(obj), heartbeat) == heartbeat or heartbeat is None
