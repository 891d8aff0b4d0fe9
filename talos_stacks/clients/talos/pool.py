"""The machines that are asked while something is waited for: one connection to each."""

import ssl
from collections.abc import Callable, Hashable
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from dataclasses import dataclass
from functools import partial
from types import TracebackType
from typing import Any, Protocol, Self, TypeVar

from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos import client, kubernetes
from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.stacked_etcd import StackedEtcd

T = TypeVar("T")


class Machine(Protocol):
    """Anything with a name and an address (its ``str`` is the IP address), such as a node of a topology."""

    @property
    def name(self) -> str:
        """Return the name people know it by."""

    @property
    def address(self) -> object:
        """Return its address."""


def has_talos(machine: Machine) -> bool:
    """Tell whether it is a machine of Talos's. A control plane of kubeadm's says by ``has_talos`` that it is none."""
    return bool(getattr(machine, "has_talos", True))


def leaves(machine: Machine) -> bool:
    """Tell whether it is to leave the cluster: it is kubeadm's, or says by ``retire`` that it is."""
    return not has_talos(machine) or bool(getattr(machine, "retire", False))


@dataclass(frozen=True)
class Ports:
    """Where a machine's two APIs listen."""

    talos: int = client.PORT
    kubernetes: int = kubernetes.PORT


class Fleet:
    """An async context manager that connects to each machine once.

    ``call_timeout`` is each call's, in seconds; ``attempts`` is how often a call that breaks is made.
    """

    def __init__(self, credentials: Credentials, *, ports: Ports, call_timeout: float, attempts: int) -> None:
        """Connect to nothing yet."""
        self.ports = ports
        self.call_timeout = call_timeout
        self._attempts = attempts
        self._credentials = credentials
        self._clients: dict[Hashable, Any] = {}
        self._kubernetes: dict[str, ssl.SSLContext] = {}
        self._stack = AsyncExitStack()

    async def __aenter__(self) -> Self:
        """Begin."""
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close every connection. Entered again, it makes new ones, and still has its identities in Kubernetes."""
        self._clients.clear()
        await self._stack.aclose()

    @property
    def opens_kubeadm(self) -> bool:
        """Whether control planes of a kubeadm cluster can be asked."""
        return self._credentials.kubeadm is not None

    async def client(self, machine: Machine) -> Client:
        """Return the client of a machine; raises CredentialsError."""
        address = str(machine.address)
        if has_talos(machine):
            return await self._client(machine, self._credentials)
        made = partial(StackedEtcd, address, self._credentials, port=self.ports.talos, name=machine.name)
        return await self.kept((address, "kubeadm"), partial(made, timeout=self.call_timeout))

    async def anonymous(self, machine: Machine) -> Client:
        """Return a client without credentials, which only a machine in maintenance mode answers."""
        return await self._client(machine, None)

    async def _client(self, machine: Machine, credentials: Credentials | None) -> Client:
        address = str(machine.address)
        made = partial(Client, address, credentials, port=self.ports.talos, name=machine.name)
        key = (address, "known" if credentials else "anonymous")
        return await self.kept(key, partial(made, timeout=self.call_timeout, attempts=self._attempts))

    async def kept(self, key: Hashable, made: Callable[[], AbstractAsyncContextManager[T]]) -> T:
        """Return the client of a key: made when it is first asked for, and closed with the fleet."""
        if key not in self._clients:
            self._clients[key] = await self._stack.enter_async_context(made())
        found: T = self._clients[key]
        return found

    async def kubernetes_context(self, machine: Machine) -> ssl.SSLContext:
        """Return the TLS context for the machine's Kubernetes API, from its own kubeconfig; raises TalosError."""
        if not has_talos(machine):
            return self._credentials.access.administrator
        address = str(machine.address)
        if address not in self._kubernetes:
            kubeconfig = await (await self.client(machine)).session_kubeconfig()
            self._kubernetes[address] = kubernetes.Identity.of(kubeconfig).context()
        return self._kubernetes[address]

    def kubernetes_url(self, machine: Machine) -> str:
        """Return where the machine's own Kubernetes API is reached."""
        return ways.url(str(machine.address), self.ports.kubernetes)

    def forget_kubernetes(self, machine: Machine) -> None:
        """Ask for the kubeconfig again the next time: the cluster's CA may have changed."""
        self._kubernetes.pop(str(machine.address), None)
