"""How the fake providers create and control the simulated machines behind their servers and VMs."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.settings import speed

_DELETION_SECONDS = 20.0
"""In simulated seconds. This is an estimate."""


class SimulatorClient:
    """Controls the machines of the running lab, which are identified by UUID, through its control socket."""

    def __init__(self, socket: Path | None = None) -> None:
        """``socket`` defaults to that of the lab in which this process runs."""
        self._socket = socket

    async def create(self, hardware: Mapping[str, Any]) -> None:
        """Create a machine and start booting it.

        The lab has one machine for each name. One that is off gives way, as after the deletion of its VM by hand.
        """
        for other in await self._send(control.list_machines):
            if (other["name"], other["platform"], other["stage"]) == (hardware["name"], hardware["platform"], "off"):
                await self._send(control.delete_machine, other["uuid"])
        await self._send(control.create_machine, dict(hardware))

    async def delete(self, uuid: str) -> None:
        """Delete a machine if it exists, and wait as a provider does until the platform reports that."""
        if await self._send(control.delete_machine, uuid):
            await asyncio.sleep(_DELETION_SECONDS / speed())

    async def power(self, uuid: str, state: str) -> None:
        """Power a machine ``on`` or ``off``, or ``cycle`` it."""
        await self._send(control.set_power, uuid, state)

    async def set_disks(self, uuid: str, disks: list[dict[str, Any]]) -> None:
        """Replace the disks of a machine, if it exists. The first is the system disk."""
        await self._send(control.set_disks, uuid, disks)

    async def set_address(self, uuid: str, address: str) -> None:
        """Change the address that a machine, if it exists, gets from its platform."""
        await self._send(control.set_address, uuid, address)

    async def set_user_data(self, uuid: str, text: str) -> None:
        """Change the user data of a machine, if it exists."""
        await self._send(control.set_user_data, uuid, text)

    async def set_connected(self, uuid: str, *, is_connected: bool) -> None:
        """Make a machine's Talos API reachable or not, as its place on the platform's network does."""
        await self._send(control.clear_fault if is_connected else control.inject_fault, uuid, "refuse")

    async def exists(self, uuid: str) -> bool:
        """Return whether the lab has a machine, with or without power."""
        return any(item["uuid"] == uuid for item in await self._send(control.list_machines))

    async def is_on(self, uuid: str) -> bool:
        """Return whether a machine has power. Talos may have shut it down."""
        return any(item["uuid"] == uuid and item["stage"] != "off" for item in await self._send(control.list_machines))

    async def _send(self, request: Any, *arguments: Any) -> Any:
        try:
            return await asyncio.to_thread(request, *arguments, at=self._socket)
        except control.ControlError as error:
            raise ProviderError(f"the simulator request failed: {error}") from error
