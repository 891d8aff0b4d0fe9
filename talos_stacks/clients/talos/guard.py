"""Check a machine's identity before each call that changes it, so that no caller can forget to."""

import functools
import time
from collections.abc import Awaitable, Callable, Coroutine, Hashable
from dataclasses import dataclass
from typing import Any, Concatenate, Protocol

from talos_stacks.clients.talos.errors import TalosError

_RETRY_SECONDS = 5.0


@dataclass(frozen=True)
class Guard:
    """The check of one machine. ``lost_calls`` has the time at which a checked call was interrupted, by ``key``."""

    check: Callable[[], Awaitable[None]]
    key: Hashable
    lost_calls: dict[Hashable, float]

    async def run[T](self, call: Callable[[], Awaitable[T]]) -> T:
        """Check the machine, and make the call.

        One prompt retry of an interrupted call needs no second check. Otherwise a network that drops every second call
        would pass every check and drop every change.
        """
        lost_at = self.lost_calls.pop(self.key, None)
        if lost_at is not None and time.monotonic() - lost_at < _RETRY_SECONDS:
            return await call()
        try:
            await self.check()
        except TalosError as error:
            error.was_sent = False  # the check's query may have been sent, but not the caller's call
            raise
        try:
            return await call()
        except TalosError as error:
            if error.may_have_taken_effect:
                self.lost_calls[self.key] = time.monotonic()
            raise


class _Guarded(Protocol):
    guard: Guard


def changes_machine[C: _Guarded, **P, T](
    method: Callable[Concatenate[C, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[C, P], Coroutine[Any, Any, T]]:
    """Run a client's method through its guard, unless it is a dry run."""

    @functools.wraps(method)
    async def guarded(client: C, /, *arguments: P.args, **keywords: P.kwargs) -> T:
        call = functools.partial(method, client, *arguments, **keywords)
        if keywords.get("dry_run"):
            return await call()
        return await client.guard.run(call)

    return guarded
