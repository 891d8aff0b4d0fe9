"""The border to the lab's world: servers and virtual machines that run are simulated machines."""

import asyncio
from collections.abc import Mapping
from typing import Any, Protocol

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.resource import ProviderError


class Machines(Protocol):
    """What is asked of the world; machines go by their UUID."""

    async def create(self, hardware: Mapping[str, Any]) -> None:
        """Make a machine and begin to boot it."""

    async def delete(self, uuid: str) -> None:
        """Destroy a machine; one that is gone is no error."""

    async def power(self, uuid: str, state: str) -> None:
        """Turn a machine ``on`` or ``off``, or ``cycle`` it."""


class World:
    """The world of the running lab, through its socket."""

    async def create(self, hardware: Mapping[str, Any]) -> None:
        """Make a machine."""
        await _ask(control.create_machine, dict(hardware))

    async def delete(self, uuid: str) -> None:
        """Destroy a machine."""
        await _ask(control.delete_machine, uuid)

    async def power(self, uuid: str, state: str) -> None:
        """Switch a machine."""
        await _ask(control.power, uuid, state)


async def _ask(question: Any, *arguments: Any) -> None:
    try:
        await asyncio.to_thread(question, *arguments)
    except control.ControlError as error:
        raise ProviderError(f"the lab refused: {error}") from error
