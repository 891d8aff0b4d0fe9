"""Rollout slots, which limit how many nodes change together, and which ones."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field

from talos_stacks.lifecycle.rollout.order import RolloutOrder


@dataclass(frozen=True)
class _Request:
    name: str
    priority: tuple[int, int]
    is_exclusive: Callable[[], bool]
    granted: asyncio.Event = field(default_factory=asyncio.Event)


class Slots:
    """The slots of one machine type. All holders are in one group, and there are no more than its limit."""

    def __init__(self, order: RolloutOrder) -> None:
        self._order = order
        self._waiting: list[_Request] = []
        self._holders: dict[str, bool] = {}
        """Whether each holder excludes all others."""

    def __contains__(self, name: str) -> bool:
        """Return whether a node holds a slot."""
        return name in self._holders

    async def take(self, name: str, priority: int, is_exclusive: Callable[[], bool]) -> bool:
        """Wait for a slot, and return whether it excludes all others, as ``is_exclusive`` said at that moment.

        Requests are served by lowest ``priority``, then by group, then in order of arrival.
        """
        request = _Request(name, (priority, self._order.positions[name]), is_exclusive)
        self._waiting.append(request)
        self._waiting.sort(key=lambda waiting: waiting.priority)
        self._grant()
        try:
            await request.granted.wait()
        except asyncio.CancelledError:
            if request in self._waiting:
                self._waiting.remove(request)
            self.release(name)
            raise
        return self._holders[name]

    def release(self, name: str) -> None:
        """Pass a node's slot on."""
        self._holders.pop(name, None)
        self._grant()

    def _grant(self) -> None:
        while self._waiting and self._has_room(self._waiting[0]):
            request = self._waiting.pop(0)
            self._holders[request.name] = request.is_exclusive()
            request.granted.set()

    def _has_room(self, request: _Request) -> bool:
        if not self._holders:
            return True
        group = self._order.group_of(request.name)
        is_shared = not request.is_exclusive() and not any(self._holders.values())
        return is_shared and len(self._holders) < group.limit and self._holders.keys() <= group.roles.keys()
