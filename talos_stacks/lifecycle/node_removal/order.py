"""Order the removals of one update, because Pulumi starts its deletions together and in no particular order."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any

from filelock import BaseFileLock, Timeout

from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.locks import is_held, release_and_remove, shared_lock
from talos_stacks.state.resource import MACHINE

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


@contextlib.contextmanager
def machine_turn(membership: Mapping[str, Any]) -> Iterator[None]:
    """Allow the deletion of the machine in a Membership's outputs. The permission ends with this process too.

    Pulumi runs no hook before it deletes a machine in order to replace it. But it first diffs each resource that has an
    input from the machine, with that input unknown (``calculateDependentReplacements`` in
    pkg/resource/deploy/step_generator.go), and deletes nothing if a diff fails. So the Membership's diff fails unless
    the program holds this lock.
    """
    lock = _lock(membership)
    try:
        with contextlib.suppress(Timeout):  # A preview runs beside this process.
            lock.acquire()
        yield
    finally:
        release_and_remove(lock)


def require_turn(membership: Mapping[str, Any]) -> None:
    """Raise OperationError unless the program allows the deletion."""
    if is_held(_lock(membership)):
        return
    raise OperationError(
        f"{membership['node']}: Pulumi would delete its machine before it creates the new one, which would erase the"
        " node. If a resource that the machine has an input from is replaced, give that resource"
        " delete_before_replace=False. If Pulumi's autonaming has no random part, give the machine"
        " delete_before_replace=True (docs/how-to/own-machines.md#replace-a-machine)"
    )


def _lock(membership: Mapping[str, Any]) -> BaseFileLock:
    key = " ".join(str(membership.get(name)) for name in ("node", "address", MACHINE))
    return shared_lock(key.encode(), "-turn")
