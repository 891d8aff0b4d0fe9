"""How the fake providers create and control the simulated machines behind their servers and VMs."""

import asyncio
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.resource import ProviderError


class SimulatorClient:
    """Controls the machines of the running lab, which are identified by UUID, through its control socket."""

    async def create(self, hardware: Mapping[str, Any]) -> None:
        """Create a machine and start booting it."""
        await _send(control.create_machine, dict(hardware))

    async def delete(self, uuid: str) -> None:
        """Delete a machine if it exists."""
        await _send(control.delete_machine, uuid)

    async def power(self, uuid: str, state: str) -> None:
        """Power a machine ``on`` or ``off``, or ``cycle`` it."""
        await _send(control.set_power, uuid, state)

    async def set_disks(self, uuid: str, disks: list[dict[str, Any]]) -> None:
        """Replace the disks of a machine, if it exists. The first is the system disk."""
        await _send(control.set_disks, uuid, disks)

    async def set_address(self, uuid: str, address: str) -> None:
        """Change the address that a machine, if it exists, gets from its platform."""
        await _send(control.set_address, uuid, address)

    async def is_on(self, uuid: str) -> bool:
        """Return whether a machine has power. Talos may have shut it down."""
        return any(item["uuid"] == uuid and item["stage"] != "off" for item in await _send(control.list_machines))


async def _send(request: Any, *arguments: Any) -> Any:
    try:
        return await asyncio.to_thread(request, *arguments)
    except control.ControlError as error:
        raise ProviderError(f"the simulator request failed: {error}") from error
