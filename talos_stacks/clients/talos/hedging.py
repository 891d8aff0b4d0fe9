"""Start a second query when the answer to a call is late."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

T = TypeVar("T")
_LATE = 0.5  # seconds


async def hedged(call: Awaitable[T], fallback: Callable[[], Awaitable[T | None]]) -> T:
    """Await ``call``, and run ``fallback`` beside it if it is late.

    If the fallback finishes first, its result or exception is the outcome. If it returns None, the call is awaited.
    """
    answer = asyncio.ensure_future(call)
    tasks: list[asyncio.Future[Any]] = [answer]
    try:
        await asyncio.wait(tasks, timeout=_LATE)
        if not answer.done():
            second = asyncio.ensure_future(fallback())
            tasks.append(second)
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if not answer.done() and (result := second.result()) is not None:
                return result
        return await answer
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
