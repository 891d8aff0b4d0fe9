"""The simulated clock, which runs faster than real time."""

import asyncio
import time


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
