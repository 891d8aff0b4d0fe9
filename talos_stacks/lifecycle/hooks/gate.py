"""The gate that runs the user's hooks, by three rules.

1. A failed hook stops the step, unless the step erases nothing and its node runs no pods.
2. A run ends what an earlier run has left, with the command that was owed, before it begins anything itself.
3. A run ends all that it has begun, whatever becomes of the cluster.

The program and the provider may each take a part of one outage, so all that they know is in `this_run`.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import override

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, WaitOptions, warn
from talos_stacks.lifecycle.hooks import entries, this_run
from talos_stacks.lifecycle.hooks.entries import ROLLOUT, Entry, Phase
from talos_stacks.lifecycle.hooks.spec import Hooks, Reason, Result
from talos_stacks.lifecycle.node.gate import Gate, Turn
from talos_stacks.lifecycle.node.kubernetes_node import has_ready_node, poll_api
from talos_stacks.lifecycle.node.open_records import OpenRecords, Work
from talos_stacks.lifecycle.node.spec import NodeRef, with_moved
from talos_stacks.state.report import OpenRecord
lazy from talos_stacks.lifecycle.hooks.calls import HookCalls, HookError

_LEFT_OVER = (Phase.INHERITED, Phase.FAILED)
_UNDER_WAY = (Phase.INHERITED, Phase.STARTING, Phase.OPEN)


class HookGate(Gate):
    """The hooks of one run. Without any, only `observe` and `end_rollout` make a request."""

    name = "hooks"

    def __init__(
        self, control_planes: Sequence[Addressable], credentials: Credentials, wait_options: WaitOptions, hooks: Hooks
    ) -> None:
        self._control_planes = tuple(map(NodeRef.of, control_planes))
        self._credentials = credentials
        self._wait_options = replace(wait_options, shared_pool=None)
        self._hooks = hooks
        self._lock = asyncio.Lock()

    @override
    async def before(self, turn: Turn) -> None:
        if not self._hooks or turn.is_joining or (turn.change.is_live and _is_open(ROLLOUT)):
            return
        async with self._unless_without_pods(turn.machine):
            await self.begin_rollout(is_repair=turn.change.is_repair)
            left = this_run.own_entry(turn.machine.name)
            interrupted = left.reason if left and left.result is Result.INTERRUPTED else None
            if interrupted and not interrupted.erases and turn.change.is_repair:  # Its node is still down.
                await self._begin(Entry(NodeRef.of(turn.machine), interrupted), is_repair=True)

    async def begin_rollout(self, *, is_repair: bool = False) -> None:
        """End what is left over, so that no outage overlaps the next, and run ``beforeRollout`` once."""
        if not self._hooks:
            return
        async with self._lock:
            self._calls.require_runnable(self._hooks)
            for entry in _outages_first(await self._entries(is_required=not is_repair), _LEFT_OVER):
                await self._end(entry, Result.INTERRUPTED)
            await self._begin(Entry(), is_repair=is_repair)

    async def begin_outage(self, machine: Addressable, reason: Reason, *, is_repair: bool) -> None:
        """Run ``beforeNode``, unless an earlier step of the same outage has. A repair needs no API server for that."""
        if not self._hooks:
            return
        async with self._unless_without_pods(None if reason.erases else machine):
            await self.begin_rollout(is_repair=is_repair)
            begun = this_run.own_entry(machine.name)
            if begun and begun.phase in _UNDER_WAY and reason.erases and begun.reason is not reason:
                await self._end(begun, Result.INTERRUPTED)
            await self._begin(Entry(NodeRef(machine.name, str(machine.address)), reason), is_repair=is_repair)

    @override
    async def after(self, turn: Turn) -> None:
        for entry in await self._outages_of([turn.machine.name]):
            await self._end(replace(entry, node=NodeRef.of(turn.machine)), Result.SUCCEEDED)  # It may have moved.

    @override
    async def finish(self, names: Collection[str] | None = None, members: Collection[str] | None = None) -> None:
        """End the outages of the named nodes, because an erasure has no `after`."""
        for entry in await self._outages_of(names or ()):
            await self._end(entry, Result.SUCCEEDED)

    @override
    async def observe(self, api: Client, found: OpenRecords) -> OpenRecords:
        return found.including(map(_as_record, (await entries.read(api)).values()))

    @override
    async def abandon(self, machine: Addressable) -> None:
        if entry := this_run.own_entry(machine.name):
            await self._abandon(entry, Result.FAILED)

    @override
    async def fail(self, machine: Addressable) -> None:
        await self.abandon(machine)

    @override
    def follow(self, moved: Addressable) -> None:
        self._control_planes = with_moved(self._control_planes, NodeRef.of(moved))

    async def end_rollout(self) -> None:
        """Run all that is owed, and empty the cluster's record, because the run has succeeded."""
        for entry in _outages_first(await self._entries(is_required=True), Phase):
            if entry.phase is Phase.FAILED:  # Pulumi does not tell the program that a removal has failed.
                raise OperationError(str(_as_record(entry)))
            if entry.phase is not Phase.ENDED:
                await self._end(entry, Result.INTERRUPTED if entry.node else Result.SUCCEEDED)
        for entry in (await self._request(entries.read, is_required=True) or {}).values():
            await self._request(partial(entries.write, entry=replace(entry, phase=Phase.ENDED)), is_required=True)

    async def abandon_rollout(
        self, is_changing: Callable[[str], bool] = lambda _: False, result: Result = Result.FAILED
    ) -> None:
        """Run what this run owes, because it has failed or was stopped. This raises no OperationError.

        The outage of a node that is still changing has not ended, and neither has one that was only interrupted.
        """
        for entry in _outages_first(this_run.own_entries(), Phase):
            is_interrupted = result is Result.INTERRUPTED and entry.phase is Phase.OPEN
            if not (entry.node and (is_interrupted or is_changing(entry.key))):
                await self._abandon(entry, result)

    async def _abandon(self, entry: Entry, result: Result) -> None:
        if entry.phase in (Phase.FAILED, Phase.ENDED):
            return
        if entry.node is None:  # The program may have begun this hook in the belief that the update had succeeded.
            entry = replace(entry, result=None)
        try:
            await self._end(entry, result)
        except OperationError as error:  # It must not hide the error of the run.
            warn(self._wait_options.report, str(error))

    async def _begin(self, entry: Entry, *, is_repair: bool) -> None:
        if _is_open(entry.key) or self._hooks.commands.keys().isdisjoint((entry.first_hook, entry.last_hook)):
            return
        entry = replace(entry, owed=self._hooks.digest(entry.last_hook))
        await self._request(partial(entries.write, entry=entry), is_required=not is_repair)
        this_run.save(entry)
        await self._calls.call(self._hooks, entry.first_hook, entry)
        this_run.save(replace(entry, phase=Phase.OPEN))

    async def _end(self, entry: Entry, result: Result) -> None:
        entry = replace(entry, phase=Phase.ENDING, result=entry.result or result)
        this_run.save(entry)
        try:
            await self._calls.call_owed(self._hooks, entry)
        except OperationError:
            await self._record(replace(entry, phase=Phase.FAILED, owed=self._hooks.digest(entry.last_hook)))
            raise
        await self._record(replace(entry, phase=Phase.ENDED))

    async def _record(self, entry: Entry) -> None:
        this_run.save(entry)
        await self._request(partial(entries.write, entry=entry), is_required=False)

    async def _entries(self, *, is_required: bool) -> dict[str, Entry]:
        return (await self._request(entries.read, is_required=is_required) or {}) | this_run.own_entries()

    async def _outages_of(self, names: Collection[str]) -> list[Entry]:
        found = await self._entries(is_required=False) if self._hooks and names else {}
        return [entry for entry in _outages_first(found, _UNDER_WAY) if entry.key in names]

    async def _request[T](self, work: Callable[[Client], Awaitable[T]], *, is_required: bool) -> T | None:
        """Use the cluster's record. Kubernetes cannot write during an etcd alarm, and this run may be what ends it."""
        wait_options = self._wait_options if is_required else QUICK_PROBE
        try:
            async with wait_options.client_pool(self._credentials) as client_pool:
                return await poll_api(client_pool, self._control_planes, self._control_planes[-1], wait_options, work)
        except (NotReady, KubernetesError) as error:
            reason = error.seen if isinstance(error, NotReady) else error
            problem = f"Kubernetes cannot keep the record of the hooks: {reason}"
            if is_required and not (isinstance(error, KubernetesError) and error.is_etcd_alarm):
                raise OperationError(problem) from None
            warn(self._wait_options.report, f"the next run may repeat or miss a hook, because {problem}")
            return None

    @asynccontextmanager
    async def _unless_without_pods(self, machine: Addressable | None) -> AsyncIterator[None]:
        """Let an error of the block stop the step, unless the machine is known to have no ready Node."""
        try:
            yield
        except OperationError as error:
            if machine is None or await has_ready_node(machine, self._control_planes, self._credentials) is not False:
                raise
            problem = error.problem if isinstance(error, HookError) else error
            warn(self._wait_options.report, f"{machine.name}: continues, because its Node is not ready: {problem}")

    @property
    def _calls(self) -> HookCalls:
        return HookCalls(self._control_planes, self._credentials, self._wait_options.report)


def _is_open(key: str) -> bool:
    entry = this_run.own_entry(key)
    return entry is not None and entry.phase is Phase.OPEN


def _outages_first(found: dict[str, Entry], phases: Iterable[Phase]) -> list[Entry]:
    return sorted((entry for entry in found.values() if entry.phase in phases), key=lambda entry: entry.key == ROLLOUT)


def _as_record(entry: Entry) -> OpenRecord:
    cause = f"the hook {entry.last_hook} is still owed" if entry.owed else "its hooks have not ended"
    return OpenRecord(entry.node.name if entry.node else "the rollout", Work.HOOK, cause, "run `talos-stacks up`")
