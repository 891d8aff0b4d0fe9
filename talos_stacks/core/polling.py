"""Repeat a query until its result is the awaited one."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import TypeVar

T = TypeVar("T")


async def poll(
    query: Callable[[], Awaitable[T]],
    *,
    until: Callable[[T], object],
    interval: float,
    timeout: float = math.inf,
    attempts: float = math.inf,
) -> T:
    """Return the first result that ``until`` accepts, or the last one after the timeout or the attempts.

    The query runs at least once and is never cancelled, so the caller can say what was last seen. Its errors end the
    polling. Times are in seconds, on the event loop's clock.
    """
    clock = asyncio.get_running_loop().time
    deadline = clock() + timeout
    while True:
        result = await query()
        attempts -= 1
        if until(result) or attempts <= 0 or clock() >= deadline:
            return result
        await asyncio.sleep(interval)
