"""The Events RPC: machine status changes, sequence events and the end of the boot session."""

import asyncio
from collections.abc import AsyncIterator

from google.protobuf.any_pb2 import Any as AnyMessage

from talos_stacks.clients.talos.gen.machine_pb2 import Event, MachineStatusEvent, SequenceEvent
from talos_stacks.simulator.machine.api.dispatch import Call
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.services import status

_POLL = 0.02  # real seconds; must be shorter than the time that the API port lingers before it closes


async def events(call: Call) -> AsyncIterator[Event]:
    """Stream an empty event as an acknowledgment, past events if requested, and then every change.

    The stream never ends normally. The connection is aborted when the machine goes down.
    """
    session = call.session
    sequences = session.sequences
    yield Event()
    tail = bool(call.request.tail_events)
    previous = b"" if tail else _status(session)
    sent = 0 if tail else len(sequences.events)
    while True:
        ended = session.ended_with.done()
        if (current := _status(session)) != previous:
            previous = current
            yield _event("MachineStatusEvent", current, len(sequences.events))
        for event in sequences.events[sent:]:
            yield event
        sent = len(sequences.events)
        if ended:
            break
        await asyncio.sleep(_POLL)
    # TaskEvent has its name in the same field number as SequenceEvent, so that message can encode it.
    task = SequenceEvent(sequence="stopAllServices").SerializeToString()
    yield _event("TaskEvent", task, sent, session.actor)
    await asyncio.Event().wait()


def _event(name: str, value: bytes, number: int, actor: str = "") -> Event:
    data = AnyMessage(type_url=f"talos/runtime/machine.{name}", value=value)
    return Event(data=data, id=f"lab{number:017d}", actor_id=actor)


def _status(session: BootSession) -> bytes:
    missing = status.unmet_conditions(session)
    readiness = MachineStatusEvent.MachineStatus(ready=not missing)
    for name, reason in missing:
        readiness.unmet_conditions.add(name=name, reason=reason)
    stage = MachineStatusEvent.MachineStage.Value(session.stage.upper())
    return MachineStatusEvent(stage=stage, status=readiness).SerializeToString()
