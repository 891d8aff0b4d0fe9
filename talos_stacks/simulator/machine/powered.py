"""The base class of Talos and kubeadm machines: power, faults and journal events."""

import asyncio
from collections.abc import Coroutine
from typing import Any, Unpack

from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine.environment import Simulation


class PoweredMachine:
    """A machine with a task that runs while the power is on. ``name`` is its name in the lab."""

    def __init__(self, name: str, simulation: Simulation) -> None:
        self.name, self.simulation = name, simulation
        self.stage = "off"
        self._task: asyncio.Task[None] | None = None

    def record(self, event: JournalEvent, **fields: Unpack[Details]) -> None:
        """Write an event of this machine to the journal."""
        self.simulation.journal.record(event, self.name, **fields)

    def fault(self, name: str) -> bool:
        """Return whether a fault is active on this machine."""
        return self.simulation.faults.is_active(self.name, name)

    def fault_value(self, name: str, argument: str) -> float:
        """Return an argument of a fault, or 0 if the fault is not active."""
        return self.simulation.faults.value(self.name, name, argument)

    async def power_off(self) -> None:
        """Cut the power. Memory is lost, and the disk is kept."""
        if self._task:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
            self._task = None
            self.record(JournalEvent.POWER_OFF)
        self.stage = "off"

    def _start_task(self, stage: str, work: Coroutine[Any, Any, None]) -> None:
        self.stage = stage
        self.record(JournalEvent.POWER_ON)
        self._task = asyncio.get_running_loop().create_task(work)
        self._task.add_done_callback(self._on_task_done)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self.stage = "broken by a fault in the lab"
            self.record(JournalEvent.DEFECT, what=f"{type(error).__name__}: {error}")
            asyncio.get_running_loop().call_exception_handler({"message": "machine life", "exception": error})
