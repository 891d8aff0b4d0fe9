"""A cluster in memory that lists the calls of an operation, and fails one of them."""

import asyncio
import contextlib
from dataclasses import dataclass
from enum import Enum
from pathlib import PurePath

from google.protobuf.message import Message

from talos_stacks.clients.talos import Code
from talos_stacks.lifecycle.health.polling import WaitOptions
from tests.memory_cluster.calls import Call, hang
from tests.memory_cluster.cluster import MemoryCluster
from tests.memory_cluster.errors import LostConnectionError, NotSentError, RpcError
from tests.memory_cluster.transport import open_connection
from tests.search.memory.sites import current_site


class Kind(Enum):
    NOT_SENT = "is not sent"
    """It fails however often its site repeats it, until another call has changed something."""
    ANSWER_LOST = "loses its answer"
    """It takes effect once, and then times out. A query to Talos is canceled in each attempt of the client."""
    SILENCE = "finds its target silent"
    """The machine keeps running, but cannot be reached. For Kubernetes, that holds for all API servers."""


@dataclass(frozen=True)
class RemoteCall:
    """One call of an operation. The polls of a wait are one call."""

    text: str
    site: tuple
    earlier_changes: int
    """This tells apart the rounds of a loop."""
    is_change: bool

    @property
    def changes_machine(self):
        """Whether it is a change that goes to Talos, etcd or a BMC, and not to Kubernetes."""
        return self.is_change and not _is_for_kubernetes(self.text)

    def __str__(self):
        lines = [f"{PurePath(path).name}:{line}" for path, _, line in self.site[:4]]
        return f"{self.text} after {self.earlier_changes} changes ({' < '.join(lines)})"


@dataclass(frozen=True)
class Fault:
    call: RemoteCall
    kind: Kind

    def __str__(self):
        return f"{self.call} {self.kind.value}"


class FaultyCluster(MemoryCluster):
    """``remote_calls`` has the distinct calls in their order. ``hits`` counts the calls that ``fault`` has failed."""

    def __init__(self, clock):
        super().__init__(clock)
        self.max_calls = 50_000
        self.remote_calls = {}
        self.fault = None
        self.hits = 0
        self.on_change = lambda call: None
        self._silent = set()
        self._is_repeated = False

    def repeat_fault(self):
        """Let the next run meet the fault again. It resumes, so it makes the call after another number of changes."""
        self._is_repeated = True
        self.hits = 0

    def clear_fault(self):
        self.fault = None
        self._silent.clear()

    async def connect(self, address, port):
        machine = await super().connect(address, port)
        if machine.name in self._silent:
            raise LostConnectionError
        return machine

    def install(self, monkeypatch, lock_folder):
        super().install(monkeypatch, lock_folder)
        monkeypatch.setattr(asyncio, "open_connection", self._probe_port)

    async def _probe_port(self, host, port, **options):
        """The probe of a port is a call too. It times out unless the machine accepts or refuses the connection."""
        names = [it.name for it in self.machines.values() if it.address == host and it.is_on and it.is_reachable]
        with contextlib.suppress(LostConnectionError):
            for name in names:
                await self.serve(Call("Connect", name, server=name, request=port, is_change=False), dict)
                return await open_connection(self, host, port, **options)
        return await hang()

    async def serve(self, call, handler):
        api = "Kubernetes" if _is_for_kubernetes(str(call)) else call.server
        text = call.name if call.name == "readyz" else str(call)  # A retry asks the next API server.
        remote_call = RemoteCall(text, current_site(), len(self.changes), call.is_change)
        self.remote_calls[remote_call] = None
        kind = self.fault.kind if self._is_faulty(remote_call) else None
        self.hits += kind is not None
        if kind is Kind.SILENCE:
            self._silent.add(api)
        can_wait = not self.clock.stands_still  # A thread may be waiting for this call, as for a snapshot.
        if kind is Kind.NOT_SENT and can_wait:
            await asyncio.sleep(0.01)  # Without this, virtual time could stand still in a loop around the call.
        if kind is Kind.NOT_SENT or api in self._silent:
            raise NotSentError
        result = await super().serve(call, handler)
        if call.is_change:
            self.on_change(call)
        if kind is Kind.ANSWER_LOST:
            is_talos_query = not call.is_change and isinstance(call.request, Message)
            if is_talos_query and self.hits <= WaitOptions.attempts:
                raise RpcError(Code.CANCELLED)
            if self.hits == 1:
                if can_wait:
                    await hang()
                raise LostConnectionError
        return result

    def _is_faulty(self, call):
        if self.fault is None:
            return False
        if self._is_repeated:
            return (call.text, call.site) == (self.fault.call.text, self.fault.call.site)
        return call == self.fault.call


def _is_for_kubernetes(text):
    """The other calls have the names of gRPC methods, which start with a capital letter, and no path."""
    return text[0].islower() or "/" in text
