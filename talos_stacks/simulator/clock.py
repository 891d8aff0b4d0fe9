"""The simulated clock, which runs faster than real time, and work that repeats in real time."""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager


class Clock:
    """Counts simulated seconds from its creation. ``speed`` of them pass per real second.

    The speed determines how long a simulated boot, installation or reboot really takes. Real programs in the lab, such
    as etcd, use real time, so never compare the two.
    """

    def __init__(self, speed: float = 1.0) -> None:
        if speed <= 0:
            raise ValueError(f"the clock speed must be positive, got {speed}")
        self.speed = speed
        self._start = time.monotonic()

    def now(self) -> float:
        """Return the simulated seconds since the start."""
        return (time.monotonic() - self._start) * self.speed

    def real(self, seconds: float, *, at_least: float = 0.0) -> float:
        """Convert simulated seconds to real seconds. ``at_least`` is a lower bound, for polling real programs."""
        return max(seconds / self.speed, at_least)

    async def sleep(self, seconds: float, *, at_least: float = 0.0) -> None:
        """Sleep for simulated ``seconds``, but ``at_least`` this many real seconds."""
        await asyncio.sleep(self.real(seconds, at_least=at_least))

    async def wait_until(self, condition: Callable[[], object]) -> None:
        """Check a condition every simulated second, but at most ten times in a real one, until it holds."""
        while not condition():
            await self.sleep(1.0, at_least=0.1)


@contextmanager
def repeating(work: Callable[[], None], seconds: float) -> Iterator[None]:
    """Call a function in a thread, with a pause of real seconds before each call, for the duration of the block."""
    stopped = threading.Event()

    def repeat() -> None:
        while not stopped.wait(seconds):
            work()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
