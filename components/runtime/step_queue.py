"""Keep resources that can wait from filling Pulumi's queue, in which no later resource can overtake them."""

import asyncio

import pulumi

from .held_registration import before_registration
from .sdk import parallel_steps


class StepQueue:
    """Sends its resources to Pulumi as they get ready, but only as many at once as keep all of Pulumi's steps busy."""

    def __init__(self) -> None:
        self._places = asyncio.Semaphore(2 * parallel_steps()) if parallel_steps() else None

    def add(self, resource: pulumi.Resource) -> None:
        """Let a resource that has just been declared wait for a place."""
        before_registration(resource, self._take_place)

    def add_last(self, resource: pulumi.Resource) -> None:
        """Let a resource that has just been declared wait until no other one does."""
        before_registration(resource, self._wait_until_free)

    async def _take_place(self) -> None:
        """The SDK's task for the resource ends with its step, also if that fails or the update is canceled."""
        if (places := self._places) and (registration := asyncio.current_task()):
            await places.acquire()
            registration.add_done_callback(lambda _: places.release())

    async def _wait_until_free(self) -> None:
        while self._places and self._places.locked():
            await self._places.acquire()
            self._places.release()
