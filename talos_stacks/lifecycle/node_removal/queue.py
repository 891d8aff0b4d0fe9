"""Order the retirements of one update. Pulumi starts its deletions together, in no particular order."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError

ARRIVAL_SECONDS = 2.0
"""How long a retirement waits for the others to arrive. Those of an earlier update never do."""
_UNRANKED = (-1, 0)


class RetirementQueue:
    """Lets one node retire at a time: first those that are down, then the others in order. A failure stops them all."""

    def __init__(self) -> None:
        self._ranks: dict[str, tuple[int, int]] = {}
        self._arrived: set[str] = set()
        self._changed = asyncio.Condition()
        self._is_busy = False
        self._failed = ""

    @contextlib.asynccontextmanager
    async def slot(self, name: str, order: Sequence[str], is_up: Callable[[], Awaitable[bool]]) -> AsyncIterator[None]:
        """Hold the only slot. ``order`` names all retiring nodes. Raises OperationError if another has failed."""
        self._arrived.add(name)
        self._ranks[name] = _UNRANKED  # holds the others back
        try:
            rank = self._ranks[name] = (await is_up() if len(order) > 1 else True, order.index(name))
            async with self._changed:
                self._changed.notify_all()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(ARRIVAL_SECONDS):
                        await self._changed.wait_for(lambda: self._arrived.issuperset(order))
                await self._changed.wait_for(lambda: not self._is_busy and rank == min(self._ranks.values()))
                if self._failed:
                    raise OperationError(progress.consequence(f"{name} was not removed because {self._failed} failed"))
                self._is_busy = True
            yield
            self._is_busy = False
        except BaseException:
            self._failed, self._is_busy = self._failed or name, False
            raise
        finally:
            del self._ranks[name]
            async with self._changed:
                self._changed.notify_all()
