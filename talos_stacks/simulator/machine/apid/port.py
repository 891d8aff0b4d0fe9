"""The Talos API port of a running machine, opened with the certificate for its current mode."""

import asyncio
import contextlib
from collections.abc import Iterator, Mapping

from grpclib.const import Handler

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations, kernel
from talos_stacks.simulator.machine.apid.identity import Identity, configured_identity, maintenance_identity
from talos_stacks.simulator.machine.apid.listener import Listener
from talos_stacks.simulator.machine.apid.relay import Proxy
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.wiring import Wiring
from talos_stacks.simulator.networking.namespace import can_listen

_LINGER = 0.05  # real seconds for flushing responses that were already written
_RESPONSE_TIMEOUT = 5.0  # real seconds
_FIREWALL = "its firewall blocks the operator"


class ApiPort:
    """The listener of one boot session and, on a control plane node, its proxy to other nodes."""

    def __init__(self, session: BootContext, methods: Mapping[str, Handler]) -> None:
        """``methods`` has the RPC handlers by method path."""
        self._methods = methods
        self.relay: Proxy | None = None
        self._session = session
        self._listener: Listener | None = None
        self._lock = asyncio.Lock()
        self._calls = 0
        self._idle = asyncio.Event()
        self._idle.set()
        self.lockout = ""  # why the operator cannot connect
        self._opened_on: tuple[str, ...] = ()  # the addresses; empty until the port of the configured machine is opened

    @contextlib.contextmanager
    def track_call(self) -> Iterator[None]:
        """Count a call as in flight for the duration of the block."""
        self._calls += 1
        self._idle.clear()
        try:
            yield
        finally:
            self._calls -= 1
            if not self._calls:
                self._idle.set()

    async def open_maintenance(self) -> None:
        """Serve the API in maintenance mode, if the machine has an address."""
        session = self._session
        if session.hardware.dhcp or kernel.assigns_address(session.hardware, session.entry.cmdline):
            await self._serve(maintenance_identity(session))
        else:
            session.record(JournalEvent.ADDRESS_LOST, why="neither DHCP nor a kernel argument gives it its address")

    async def open(self) -> None:
        """Serve the API of a configured machine, as soon as it has a certificate."""
        async with self._lock:
            await self._open()

    async def reopen(self) -> None:
        """Reopen the port with new certificates."""
        async with self._lock:
            await self.close_gracefully()
            await self._open()

    async def follow_network(self) -> None:
        """Lose, regain or move the port after a live change. A firewall leaves established connections alone."""
        await self._session.clock.sleep(durations.NETWORK)
        async with self._lock:
            before, addresses = self.lockout, self._session.addresses
            if not self._opened_on or (self._check_wiring() == before and addresses == self._opened_on):
                return
            if self.lockout == _FIREWALL and not before and self._listener:
                self._listener.stop_accepting()
            else:
                await self.close_gracefully()
                await self._open()

    def _check_wiring(self) -> str:
        """Update and return `lockout`."""
        session, machine = self._session, self._session.machine
        wiring = Wiring(session.hardware, session.settings)
        working = wiring.in_same_subnet(machine.wiring) if session.simulation.has_fixed_wiring else None
        reason = wiring.outage(working) or (_FIREWALL if wiring.blocks_operator(working) else "")
        if reason and reason != self.lockout:
            session.record(JournalEvent.ADDRESS_LOST, why=reason)
        if not reason and machine.disk.configuration in (None, session.text):
            machine.wiring = wiring
        self.lockout = reason
        return reason

    async def _open(self) -> None:
        session = self._session
        self._opened_on = session.addresses
        if self._check_wiring():
            return
        identity = await configured_identity(session)
        self.relay = Proxy(identity.client, session) if identity.client else None
        await self._serve(identity)

    async def close_gracefully(self) -> None:
        """Close after in-flight calls have sent their responses, even if the host is busy."""
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._idle.wait(), _RESPONSE_TIMEOUT)
        await asyncio.sleep(_LINGER)
        self.close()

    def close(self) -> None:
        """Stop listening and abort every connection."""
        if self._listener:
            self._listener.close()

    def set_refusing(self, refuse: bool) -> None:
        """Close or reopen the port for the ``refuse`` fault."""
        if self._listener and refuse:
            self._listener.close()
        elif self._listener:
            self._session.spawn(self._listen(self._listener))

    async def _serve(self, identity: Identity) -> None:
        first, *others = self._session.addresses
        local = [first, *filter(can_listen, others)]  # the host may have no IPv6
        self._listener = Listener(local, identity.server, self._methods)
        await self._listen(self._listener)

    async def _listen(self, listener: Listener) -> None:
        session = self._session
        while not (session.fault("refuse") or self.lockout):
            try:
                return await listener.open()
            except OSError as error:
                session.record(JournalEvent.UNREACHABLE, address=listener.addresses[0], why=str(error.strerror))
                await session.clock.sleep(durations.RETRY, at_least=0.5)
        return None
