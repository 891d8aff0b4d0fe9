"""Read the machines at some addresses, concurrently."""

import asyncio
import errno
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.cli.commands.discover.display import plain
from talos_stacks.cli.commands.discover.machine import DiscoveredMachine
from talos_stacks.cli.output.terminal import print_progress, warn
from talos_stacks.clients.talos import Client, Code, Credentials, CredentialsError, TalosError
from talos_stacks.clients.talos.hardware import read_addresses, read_hardware, read_routes
from talos_stacks.clients.talos.system import read_system
from talos_stacks.core.errors import CliError
from talos_stacks.core.macos_hints import with_local_network_hint
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.findings import plural

_CONCURRENCY = 128  # macOS allows a process 256 open files
_CONNECT_SECONDS = 4.0  # enough for two lost packets
_REJECTED = (Code.UNAUTHENTICATED, Code.UNAVAILABLE)
"""How a configured machine ends a connection without a client certificate."""


@dataclass(frozen=True)
class Unread:
    """An address whose machine was not read."""

    address: str
    reason: str
    is_silent: bool = False
    """Whether nothing accepts connections there."""
    needs_credentials: bool = False


@dataclass(frozen=True)
class Scan:
    """The machines that were read, and the other addresses that were named themselves or that answered."""

    machines: list[DiscoveredMachine]
    unread: list[Unread]


def scan(
    targets: Mapping[str, bool], nodes: Collection[str] = (), credentials: Callable[[], Sequence[Credentials]] = tuple
) -> Scan:
    """Read the machines without credentials, and then the configured ones that are among ``nodes`` with them.

    ``credentials`` is called only if it is needed, and may raise CliError. Each unread address gets a warning.
    """
    print_progress(f"reading {plural(len(targets), 'address', 'addresses')}")
    results = asyncio.run(_read_all(targets, None))
    if locked := [address for address in nodes if _needs_credentials(results.get(address))]:
        try:
            for candidate in credentials():  # several during a CA rotation
                results |= asyncio.run(_read_all([it for it in locked if isinstance(results[it], Unread)], candidate))
        except (CliError, CredentialsError) as error:
            reason = f"is configured, and the stack's credentials cannot be used: {error}"
            results |= {address: Unread(address, reason) for address in locked}
    unread = [it for it in results.values() if isinstance(it, Unread) and (targets[it.address] or not it.is_silent)]
    for item in unread:
        warn(plain(f"{item.address} {item.reason}"))
    return Scan([it for it in results.values() if isinstance(it, DiscoveredMachine)], unread)


def _needs_credentials(result: DiscoveredMachine | Unread | None) -> bool:
    return isinstance(result, Unread) and result.needs_credentials


async def _read_all(
    addresses: Collection[str], credentials: Credentials | None
) -> dict[str, DiscoveredMachine | Unread]:
    slots = asyncio.Semaphore(_CONCURRENCY)

    async def read(address: str) -> DiscoveredMachine | Unread:
        async with slots:
            return await _probe(address) or await _read(address, credentials)

    return dict(zip(addresses, await asyncio.gather(*map(read, addresses)), strict=True))


async def _probe(address: str) -> Unread | None:
    """Return why the API port accepts no connection. Most addresses of a subnet end here."""
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(address, TALOS_API_PORT), _CONNECT_SECONDS)
    except OSError as error:
        if error.errno in (errno.EMFILE, errno.ENFILE):  # that says nothing about the machine
            raise
        hint = "check that the machine has booted Talos and has this address"
        if error.errno == errno.EHOSTUNREACH:
            hint = with_local_network_hint(hint)
        return Unread(address, f"accepts no connection on port {TALOS_API_PORT}; {hint}", is_silent=True)
    writer.close()
    return None


async def _read(address: str, credentials: Credentials | None) -> DiscoveredMachine | Unread:
    async with Client(address, credentials, attempts=2) as client:
        has_answered = False
        try:
            system, has_answered = await read_system(client), True
            hardware, addresses = await read_hardware(client), await read_addresses(client)
            return DiscoveredMachine(address, bool(credentials), system, hardware, addresses, await read_routes(client))
        except TalosError as error:
            if error.code in _REJECTED and not (credentials or has_answered):
                reason = "is not in maintenance mode, and not a node of the stack"
                return Unread(address, reason, needs_credentials=True)
            return Unread(address, f"cannot be read: {str(error).removeprefix(f'{address}: ')}")
        except ValueError:
            return Unread(address, "cannot be read: it reports an invalid address or route")
