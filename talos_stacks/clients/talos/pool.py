"""A pool of API clients with one connection to each node."""

import ssl
from collections.abc import Callable, Hashable
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol, Self

from talos_stacks.clients.talos import address_map, kubernetes
from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import TalosError
from talos_stacks.clients.talos.stacked_etcd import StackedEtcd
from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT


class Addressable(Protocol):
    """Anything with a name and an address, such as a node of a topology."""

    @property
    def name(self) -> str:
        """The node's name."""

    @property
    def address(self) -> object:
        """An object whose ``str`` is the node's IP address."""


def has_talos(machine: Addressable) -> bool:
    """Return whether a machine runs Talos. A kubeadm control plane sets ``has_talos`` to False."""
    return bool(getattr(machine, "has_talos", True))


def is_retiring(machine: Addressable) -> bool:
    return bool(getattr(machine, "retire", False))


def is_leaving(machine: Addressable) -> bool:
    """Return whether a machine is being removed: it is a kubeadm control plane, or has ``retire`` set."""
    return not has_talos(machine) or is_retiring(machine)


async def answers_anonymously(address: str, *, attempts: int = 1) -> bool:
    """Return whether a machine accepts a call without credentials, which it only does in maintenance mode."""
    try:
        async with Client(address, None, attempts=attempts) as client:
            await client.version()
    except TalosError:
        return False
    return True


@dataclass(frozen=True)
class Ports:
    """The ports of a node's Talos and Kubernetes APIs."""

    talos: int = TALOS_API_PORT
    kubernetes: int = KUBERNETES_API_PORT


class ClientPool:
    """An async context manager that keeps one client for each node, and connects on first use.

    ``call_timeout`` is in seconds, for each call. ``attempts`` is how often an interrupted call is tried.
    """

    def __init__(self, credentials: Credentials, *, ports: Ports, call_timeout: float, attempts: int) -> None:
        self.ports = ports
        self.call_timeout = call_timeout
        self._attempts = attempts
        self.credentials = credentials
        self._clients: dict[Hashable, Any] = {}
        self._kubernetes: dict[str, ssl.SSLContext] = {}
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close all connections. The pool can be entered again, and keeps its cached Kubernetes credentials."""
        self._clients.clear()
        await self._stack.aclose()

    @property
    def has_kubeadm_credentials(self) -> bool:
        return self.credentials.kubeadm is not None

    def has_settings_of(self, other: ClientPool) -> bool:
        """Return whether both pools would make the same calls with the same credentials."""
        has_same_limits = self.call_timeout == other.call_timeout and self._attempts == other._attempts
        return has_same_limits and self.credentials is other.credentials and self.ports == other.ports

    async def client(self, machine: Addressable) -> Client:
        """Return a node's client. Raises CredentialsError."""
        address = str(machine.address)
        if has_talos(machine):
            return await self._client(machine, self.credentials)
        factory = partial(StackedEtcd, address, self.credentials, port=self.ports.talos, name=machine.name)
        return await self.cached_client((address, "kubeadm"), partial(factory, timeout=self.call_timeout))

    async def anonymous(self, machine: Addressable) -> Client:
        """Return a client without credentials, which only works in maintenance mode."""
        return await self._client(machine, None)

    async def _client(self, machine: Addressable, credentials: Credentials | None) -> Client:
        address = str(machine.address)
        factory = partial(Client, address, credentials, port=self.ports.talos, name=machine.name)
        key = (address, "known" if credentials else "anonymous")
        return await self.cached_client(key, partial(factory, timeout=self.call_timeout, attempts=self._attempts))

    async def cached_client[T](self, key: Hashable, factory: Callable[[], AbstractAsyncContextManager[T]]) -> T:
        """Return the client cached under ``key``, creating it on first use. It is closed with the pool."""
        if key not in self._clients:
            self._clients[key] = await self._stack.enter_async_context(factory())
        cached: T = self._clients[key]
        return cached

    async def kubernetes_context(self, machine: Addressable) -> ssl.SSLContext:
        """Return the TLS context for a node's Kubernetes API, from that node's kubeconfig. Raises TalosError."""
        if not has_talos(machine):
            return self.credentials.access.administrator
        address = str(machine.address)
        if address not in self._kubernetes:
            kubeconfig = await (await self.client(machine)).session_kubeconfig()
            self._kubernetes[address] = kubernetes.Identity.of(kubeconfig).context()
        return self._kubernetes[address]

    def kubernetes_url(self, machine: Addressable) -> str:
        """Return the URL of the node's own Kubernetes API server, or of the one that is reached in its place."""
        return address_map.url(str(machine.address), self.ports.kubernetes)

    def forget_kubernetes(self, machine: Addressable) -> None:
        """Drop the cached kubeconfig of a node, because the cluster's CA may have changed."""
        self._kubernetes.pop(str(machine.address), None)
