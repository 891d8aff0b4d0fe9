"""What machines with and without Talos have in common: power, faults, and a place in the journal."""

import asyncio
from collections.abc import Coroutine
from typing import Any

from talos_stacks.simulator.machine.environment import MachineWorld


class Powered:
    """Owns what happens while the power is on. ``name`` is what the lab calls the machine."""

    def __init__(self, name: str, world: MachineWorld) -> None:
        """Have no power yet."""
        self.name, self.world = name, world
        self.stage = "off"
        self._life: asyncio.Task[None] | None = None

    def record(self, event: str, **fields: object) -> None:
        """Write to the world's journal."""
        self.world.journal.record(event, self.name, **fields)

    def fault(self, name: str) -> bool:
        """Whether a fault is on for this machine."""
        return self.world.faults.on(self.name, name)

    def fault_value(self, name: str, argument: str) -> float:
        """An argument of a fault, 0 when it is off."""
        return self.world.faults.value(self.name, name, argument)

    async def power_off(self) -> None:
        """Pull the plug: everything in memory is lost, the disk is not."""
        if self._life:
            self._life.cancel()
            await asyncio.gather(self._life, return_exceptions=True)
            self._life = None
            self.record("power-off")
        self.stage = "off"

    def _begin(self, stage: str, life: Coroutine[Any, Any, None]) -> None:
        self.stage = stage
        self.record("power-on")
        self._life = asyncio.get_running_loop().create_task(life)
        self._life.add_done_callback(self._ended)

    def _ended(self, life: asyncio.Task[None]) -> None:
        if not life.cancelled() and (error := life.exception()):
            self.stage = "broken by a fault in the lab"
            self.record("defect", what=f"{type(error).__name__}: {error}")
            asyncio.get_running_loop().call_exception_handler({"message": "machine life", "exception": error})
