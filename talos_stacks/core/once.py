"""Run a coroutine once and share its result."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, Generic, TypeVar

T = TypeVar("T")


class Once(Generic[T]):
    """An async function that starts on the first call. Every caller gets the same result or exception.

    Canceling a caller does not cancel the function, because others may be waiting for it.
    """

    def __init__(self, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        self._function = function
        self._task: asyncio.Task[T] | None = None

    async def __call__(self) -> T:
        """Start the function if this is the first call, and wait for its result."""
        if self._task is None:
            self._task = asyncio.create_task(self._function())
        return await asyncio.shield(self._task)
