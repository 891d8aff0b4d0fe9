"""Call the Talos API with the real provider's TLS fallback and retries.

The real provider first connects without a client certificate and lists the disks. Only if that
fails does it connect with the certificate. It retries any error but InvalidArgument until the timeout.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.clients.talos.errors import Code, CredentialsError
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.values import Properties

T = TypeVar("T")
Operation = Callable[[Client], Awaitable[T]]

DEFAULT_TIMEOUT = 600.0  # seconds
NO_DEADLINE = 86400.0
"""Seconds for one call. In the real provider, only the resource's timeout ends a call."""
_FIRST_WAIT, _SHORTEST_WAIT, _LONGEST_WAIT = 0.1, 0.5, 10.0  # seconds


def timeout_of(properties: Properties, operation: str) -> float:
    """Return ``timeouts.<operation>`` in seconds. The default is ten minutes."""
    text = get(properties, "timeouts", operation)
    if text is None:
        return DEFAULT_TIMEOUT
    nanoseconds = parse_go_duration(text)
    if nanoseconds is None:
        raise ProviderError(f"timeouts.{operation}: {text} is not a duration such as 90s or 10m")
    return nanoseconds / 1e9


async def call_in_any_mode(properties: Properties, credentials: Credentials, operation: Operation[T]) -> T:
    """Call a node without credentials in maintenance mode, and with them otherwise. Raises TalosError."""
    async with _client(properties, None) as client:
        if await _is_in_maintenance(client):
            return await operation(client)
    async with _client(properties, credentials, timeout=NO_DEADLINE) as client:
        return await operation(client)


async def call_authenticated(properties: Properties, credentials: Credentials, operation: Operation[T]) -> T:
    """Call a node with the client certificate. Raises TalosError."""
    async with _client(properties, credentials) as client:
        return await operation(client)


async def _is_in_maintenance(client: Client) -> bool:
    try:
        await client.disks()
    except TalosError:
        return False
    return True


def _client(properties: Properties, credentials: Credentials | None, timeout: float = 10.0) -> Client:
    endpoint, node = properties.get("endpoint") or properties["node"], properties["node"]
    host, _, port = endpoint.partition(":") if endpoint.count(":") == 1 else (endpoint, "", "")
    try:
        return Client(host, credentials, port=int(port or TALOS_API_PORT), relay_to=node, timeout=timeout)
    except CredentialsError as error:
        raise ProviderError(f"the client configuration cannot be used: {error}") from error


async def retry(attempt: Callable[[], Awaitable[T]], seconds: float, error_prefix: str) -> T:
    """Retry until success or for ``seconds``. Raises ProviderError with the node's last error."""
    last_error: TalosError | None = None
    wait = _FIRST_WAIT
    try:
        async with asyncio.timeout(seconds):
            while True:
                try:
                    return await attempt()
                except TalosError as error:
                    last_error = error
                    if error.code is Code.INVALID_ARGUMENT:
                        raise ProviderError(f"{error_prefix}: {error}") from error
                await asyncio.sleep(max(wait, _SHORTEST_WAIT))
                wait = min(wait * 2, _LONGEST_WAIT)
    except TimeoutError:
        raise ProviderError(f"{error_prefix}: {last_error or 'no answer'} (gave up after {seconds:g} s)") from None
