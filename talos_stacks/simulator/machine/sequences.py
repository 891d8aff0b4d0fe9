"""Talos's sequencer: one sequence runs at a time, and only some sequences can preempt others."""

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

from google.protobuf.any_pb2 import Any as AnyMessage

from talos_stacks.clients.talos.gen import common_pb2
from talos_stacks.clients.talos.gen.machine_pb2 import Event, SequenceEvent
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext

REBOOT = "reboot"
"""A reboot with kexec, where that is possible."""
POWER_CYCLE = "powercycle"
"""A reboot through the firmware."""
SHUTDOWN = "shutdown"


BOOT, RESET, UPGRADE, STAGE_UPGRADE = "boot", "reset", "upgrade", "stageUpgrade"
_PREEMPTED_BY: Mapping[str, tuple[str, ...]] = {
    BOOT: (REBOOT, RESET, UPGRADE),
    REBOOT: (REBOOT,),
    RESET: (REBOOT,),
}


class Sequences:
    """Tracks the running sequence, and the sequence events of this boot in order.

    A rejected sequence only produces an event with the error LOCKED. The call that requested it still succeeds.
    """

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._task: asyncio.Task[None] | None = None
        self.running = ""
        self.events: list[Event] = []

    def start(
        self, name: str, actor: str, work: Callable[[], Coroutine[Any, Any, None]], *, takes_over: bool = False
    ) -> None:
        """Start a sequence for the call with ID ``actor``, preempting the running sequence if that is allowed."""
        if self.running and not takes_over and name not in (SHUTDOWN, *_PREEMPTED_BY.get(self.running, ())):
            locked = common_pb2.Error(code=common_pb2.LOCKED, message="locked")
            self._session.record(JournalEvent.LOCKED, sequence=name, running=self.running)
            return self._emit(SequenceEvent(sequence=name, action=SequenceEvent.NOOP, error=locked), actor)
        if self._task:
            self._task.cancel()
        self.running = name
        self._emit(SequenceEvent(sequence=name, action=SequenceEvent.START), actor)
        self._task = self._session.spawn(work())
        return None

    async def finish(self) -> None:
        if self._task:
            await asyncio.gather(self._task, return_exceptions=True)

    def booted(self) -> None:
        """Mark the boot sequence as finished, unless another sequence has preempted it."""
        if self.running == BOOT:
            self.running = ""

    def _emit(self, event: SequenceEvent, actor: str) -> None:
        data = AnyMessage(type_url="talos/runtime/machine.SequenceEvent", value=event.SerializeToString())
        self.events.append(Event(data=data, id=f"lab{len(self.events):017d}", actor_id=actor))
