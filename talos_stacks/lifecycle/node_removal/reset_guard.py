"""Fail the destroy of a bare-metal cluster until a control plane node is reset, so that Pulumi keeps the secrets."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from talos_stacks.clients.talos import Credentials
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import CONTROL_PLANES_TO_RESET, RESET_CONTROL_PLANE
from talos_stacks.lifecycle.health.polling import Report, label, warn
from talos_stacks.lifecycle.node_removal.run import remove_node
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.node_removal.steps import Erasure

_NO_RESET = (
    "was not reset, and neither was any control plane node, so the cluster may still run, and its secrets were kept;"
    " run the command again when a control plane node answers at its own address"
)


class ResetGuard:
    """The removals of one destroy. A node that was not reset stays in the state until a control plane node is.

    ``variables`` has the result of the checks. ``store`` records the name of a reset control plane node for later runs,
    or "" if there is none after all. It returns a warning if it fails.
    """

    def __init__(self, variables: Mapping[str, str], store: Callable[[str], Awaitable[str]]) -> None:
        self._store = store
        self._candidates = frozenset(variables[CONTROL_PLANES_TO_RESET].split())
        self._untried = set(self._candidates)
        self._running: set[asyncio.Event] = set()
        self._stored = variables[RESET_CONTROL_PLANE]
        self._reset = [self._stored] if self._stored else []
        self._storing = asyncio.Lock()

    async def remove(self, membership: Membership, credentials: Credentials, report: Report) -> None:
        """Reset a node. Raises OperationError."""
        if membership.machine.name in self._candidates:
            erasure = await self._remove_candidate(membership, credentials, report)
        else:
            erasure = await remove_node(membership, credentials, report)
        if erasure is not Erasure.NOT_SEEN:
            return
        while self._running and not self._reset:
            await next(iter(self._running)).wait()
        # With few parallel steps, Pulumi starts another removal only after this one. That one then decides.
        if not self._reset and not self._untried:
            raise OperationError(f"{label(membership.machine)}: {_NO_RESET}")

    async def _remove_candidate(self, membership: Membership, credentials: Credentials, report: Report) -> Erasure:
        name = membership.machine.name
        ended = asyncio.Event()
        self._untried.discard(name)
        self._running.add(ended)
        try:
            return await remove_node(membership, credentials, report, on_reset=partial(self._note, name, report))
        finally:
            self._running.remove(ended)
            ended.set()

    async def _note(self, name: str, report: Report, is_reset: bool) -> None:
        if is_reset and name not in self._reset:
            self._reset.append(name)
        elif not is_reset and name in self._reset:
            self._reset.remove(name)
        # A machine that powers off cannot show its reset to the next run, so an interruption waits for the record.
        storing = asyncio.create_task(self._store_first(report))
        try:
            await asyncio.shield(storing)
        finally:
            await storing

    async def _store_first(self, report: Report) -> None:
        async with self._storing:
            first = self._reset[0] if self._reset else ""
            if first == self._stored:
                return
            self._stored = first
            if warning := await self._store(first):
                warn(report, warning)
