"""Poll the health checks of the workload.

A status counts only if it is known to be newer than the start of the wait, and so newer than every earlier disruption.
Nothing has to be remembered between updates.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from http import HTTPStatus

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.workload import presets
from talos_stacks.lifecycle.workload.presets import CheckError, Problems
from talos_stacks.lifecycle.workload.spec import GUIDE, SKIP, Check

NO_MATCH_SECONDS = 30.0
"""How long a check may select nothing before that is final. A controller may be recreating its pods."""
UNPROVEN_SECONDS = 60.0
"""How long an object must stay healthy if nothing shows the age of its status."""
_SKIP_HINT = f"to skip the checks once, set {SKIP}=1 ({GUIDE})"
_HINT = f"repair the workload or raise rollout.healthCheckTimeout, then run the command again; {_SKIP_HINT}"
_CONFIG_HINT = f"install what is missing, or correct rollout.healthChecks; {_SKIP_HINT}"


class WorkloadProbe:
    """The polls of one wait. Without ``needs_proof``, a healthy status passes however old it is.

    ``going_down`` names the Node that the wait precedes. A preset excuses the objects that lack only its copies.
    """

    def __init__(
        self,
        checks: Sequence[Check],
        *,
        needs_proof: bool = True,
        going_down: str = "",
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._probes = [_CheckProbe(check, needs_proof, going_down, clock) for check in checks]

    async def poll(self, client: Client) -> Unmet | None:
        """Poll every check, and return the most serious result that is not a pass."""
        results = [unmet for probe in self._probes if (unmet := await probe.poll(client))]
        return min(results, key=lambda unmet: (not unmet.final, unmet.final_after), default=None)


class _CheckProbe:
    """One check, with the heartbeats that it saw first and the time since which it passes."""

    def __init__(self, check: Check, needs_proof: bool, going_down: str, clock: Callable[[], float]) -> None:
        self._going_down = going_down
        self._preset = preset = presets.PRESETS.get(check.preset)
        self._check = replace(check, api_version=preset.api_version, kind=preset.kind) if preset else check
        self._needs_proof, self._clock = needs_proof, clock
        self._subject = f"the health check of {presets.describe_selection(self._check)}"
        self._first_heartbeats: dict[Reference, object] = {}
        self._passes_since: float | None = None
        self._is_unproven = False
        self._expressions = None
        if not preset:
            from talos_stacks.lifecycle.workload.expressions import Expressions  # loads the CEL library

            self._expressions = Expressions(check)

    async def poll(self, client: Client) -> Unmet | None:
        since, self._passes_since = self._passes_since, None  # also if the poll is canceled
        try:
            unmet = await self._find_unmet(client)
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

    async def _find_unmet(self, client: Client) -> Unmet | None:
        objects = await presets.select(client, self._check)
        if not objects and not (self._preset and await self._preset.is_idle(client, self._check)):
            seen = f"there is no {presets.describe_selection(self._check)}"
            return Unmet(seen, _CONFIG_HINT, self._subject, final_after=NO_MATCH_SECONDS)
        stale = [presets.reference(obj) for obj in objects if self._needs_proof and self._is_stale(obj)]
        judged = await self._judge(client, objects)
        self._is_unproven = presets.UNPROVEN in judged.values()
        if problems := [(name, problem) for name, problem in judged.items() if problem not in ("", presets.UNPROVEN)]:
            (name, problem), others = problems[0], len(problems) - 1
            seen = f"{others + 1} of {len(objects)} objects are unhealthy"
            return Unmet(seen, _HINT, f"{name} to be healthy ({problem})")
        if stale:
            return Unmet("its last report may predate a disruption", _HINT, f"a new status of {stale[0]}")
        return None

    async def _judge(self, client: Client, objects: Sequence[Object]) -> Problems:
        if self._expressions:
            return {presets.reference(obj): self._expressions.problem(obj) for obj in objects}
        preset = presets.PRESETS[self._check.preset]
        problems = await preset.find_problems(client, objects)
        unhealthy = [obj for obj in objects if problems.get(presets.reference(obj))]
        if unhealthy and self._going_down:
            copies = await preset.find_copies(client, unhealthy)
            problems |= {name: "" for name in copies if presets.lacks_only(self._going_down, copies[name])}
        return problems

    def _is_stale(self, obj: Object) -> bool:
        if self._preset and self._preset.heartbeat:
            heartbeat = presets.field_of(obj, self._preset.heartbeat)
        elif self._expressions and self._check.heartbeat:
            heartbeat = self._expressions.heartbeat(obj)
        else:
            return False
        return self._first_heartbeats.setdefault(presets.reference(obj), heartbeat) == heartbeat or heartbeat is None
