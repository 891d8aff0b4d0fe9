"""Give each call of the Talos provider one final answer.

The provider ignores Pulumi's Cancel, and repeats a call until its timeout unless the answer is a success or
InvalidArgument. If the program ended in the meantime, Pulumi would wait for a provider that dials a freed port. So the
relay does the retries, and stays until the provider has an answer to every call that Pulumi has started.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from talos_stacks.clients.talos import Code, TalosError
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions, poll_until
from talos_stacks.topology import Node

from ..runtime.progress_log import log_info

T = TypeVar("T")

_GRACE = 4.0
"""Seconds for the provider to get its last answers. The language host kills an interrupted program after five."""
_POLL = 0.02
_TIMEOUT_MARGIN = 2.0
"""The relay gives up this many seconds before the provider, whose own error would not name the cause."""


class StoppedError(Exception):
    """The program ends before a call has finished."""

    def __init__(self) -> None:
        super().__init__("the update was stopped; run `up` again to resume")


class ProviderCalls:
    """The calls that are open or about to arrive. A node has one at a time, so its address identifies the call."""

    def __init__(self) -> None:
        self._deadlines: dict[str, float] = {}
        self._connections: set[asyncio.BaseTransport] = set()
        self._stopped = asyncio.Event()

    def expect(self, address: str, timeout: float) -> None:
        """Record that the provider is about to call, and will wait for ``timeout`` seconds. Raises StoppedError."""
        if self._stopped.is_set():
            raise StoppedError
        self._deadlines[address] = time.monotonic() + max(timeout - _TIMEOUT_MARGIN, timeout / 2)

    async def run(self, address: str, connection: asyncio.BaseTransport, work: Callable[[float], Awaitable[T]]) -> T:
        """Return the result of ``work``, which gets the remaining seconds. Raises StoppedError."""
        self._connections.add(connection)
        deadline = self._deadlines.pop(address, None)
        if self._stopped.is_set():
            raise StoppedError
        result = asyncio.ensure_future(work(deadline - time.monotonic() if deadline else WaitOptions.timeout))
        stopped = asyncio.create_task(self._stopped.wait())
        try:
            await asyncio.wait([result, stopped], return_when=asyncio.FIRST_COMPLETED)
            if not result.done():
                raise StoppedError
            return result.result()
        finally:
            result.cancel()
            stopped.cancel()

    async def stop(self) -> None:
        """Fail all calls, and wait until the provider has read the answers, after which it disconnects."""
        self._stopped.set()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_GRACE):
                while self._deadlines or not all(connection.is_closing() for connection in self._connections):
                    await asyncio.sleep(_POLL)


async def retry(node: Node, attempt: Callable[[], Awaitable[T]], waiting_for: str, seconds: float) -> T:
    """Repeat a call after the same errors as the provider would. Raises TalosError or NotReady."""

    async def probe() -> T | Unmet:
        try:
            return await attempt()
        except TalosError as error:
            if error.code is Code.INVALID_ARGUMENT:
                raise
            return Unmet(error.message, error.hint or "check the node's console", waiting_for)

    return await poll_until(node, probe, WaitOptions(seconds, backoff=Backoff(first=0.5), report=log_info))
