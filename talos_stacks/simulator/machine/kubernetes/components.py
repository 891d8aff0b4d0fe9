"""Start, supervise and kill the real control plane components of one node."""

import asyncio
import contextlib
import ssl
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.machine import settings
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.http import Client, Response
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer

API_SERVER = "kube-apiserver"
_POLL = 0.2  # real seconds, because the components run in real time


class ControlPlaneProcesses(ABC):
    """The control plane processes of one machine, and the VIPs that forward to its API server at ``address``."""

    def __init__(self, address: str, clock: Clock, children: Mapping[str, ChildProcess]) -> None:
        """``children`` has the processes by component name, and must include the API server."""
        self.address = address
        self._clock = clock
        self._children = children
        self._forwarders: dict[str, LoadBalancer] = {}
        self._ready = asyncio.Event()
        self._shutting_down = self._stopping = False
        self._client: Client | None = None

    def desired_spec(self, name: str) -> object:
        """Return a component's spec. The component restarts when it changes, and does not run while it is None."""
        return name

    def started(self, name: str, spec: object) -> None:  # noqa: B027 - optional
        """Handle the start of a component's process."""

    def stopping(self, name: str) -> None:  # noqa: B027 - optional
        """Handle a component that is about to be stopped for replacement."""

    def program(self, name: str) -> Path | None:
        """Return the binary of a component, or None for the default one."""
        return None

    @abstractmethod
    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        """Return the arguments of a component."""

    @abstractmethod
    def admin_tls(self) -> ssl.SSLContext:
        """Return a TLS context with cluster admin rights."""

    @abstractmethod
    async def reconcile(self) -> None:
        """Do the periodic work while the API server is ready. The first call comes before ``running`` is true."""

    @property
    def running(self) -> bool:
        """Whether the API server is alive and has been ready since its last start."""
        return self._ready.is_set() and self._children[API_SERVER].alive

    @property
    def vips(self) -> list[str]:
        """The VIPs that currently forward to this API server."""
        return list(self._forwarders)

    async def supervise(self) -> None:
        """Run the components until canceled. The others start once the API server is ready."""
        self._shutting_down = False
        try:
            async with asyncio.TaskGroup() as tasks:
                for name in self._children:
                    tasks.create_task(self._supervise(name))
                tasks.create_task(self._watch())
        finally:
            self.close()

    async def hold(self, ip: str) -> bool:
        """Forward a VIP to this API server. Return False if that is not possible yet."""
        if ip not in self._forwarders and self.running:
            forwarder = LoadBalancer([self.address])
            with contextlib.suppress(OSError):
                await forwarder.listen(ip, KUBERNETES_API_PORT)
                self._forwarders[ip] = forwarder
        return ip in self._forwarders

    def release(self, ip: str) -> None:
        if forwarder := self._forwarders.pop(ip, None):
            forwarder.close()

    async def stop(self) -> None:
        """Stop gracefully, as on a shutdown: the API server finishes its in-flight requests."""
        self._shutting_down = True
        await asyncio.gather(*map(self._stop, self._children))

    def close(self) -> None:
        """Kill every process, and discard the admin client because the CA may change."""
        self._ready.clear()
        self._close_client()
        for child in self._children.values():
            child.kill_nowait()
        for ip in list(self._forwarders):
            self.release(ip)

    async def list_nodes(self) -> list[dict[str, Any]]:
        """Return every Node, or an empty list if the API server does not respond."""
        response = await self.call("/api/v1/nodes")
        return list(response.json()["items"]) if response and response.status == 200 else []

    async def call(
        self, path: str, method: str = "GET", body: object = None, content_type: str = ""
    ) -> Response | None:
        """Send a request to this API server as an admin. Return None if it does not respond.

        ``content_type`` defaults to a merge patch for PATCH, and to JSON otherwise.
        """
        headers = {"content-type": content_type} if content_type else {}
        self._client = self._client or Client(self.admin_tls())
        try:
            return await self._client.request(
                self.address, KUBERNETES_API_PORT, path, method=method, body=body, headers=headers
            )
        except OSError, TimeoutError:
            return None

    async def _supervise(self, name: str) -> None:
        child = self._children[name]
        while not self._shutting_down:
            if name != API_SERVER:
                await self._ready.wait()
            if (spec := self.desired_spec(name)) is None:
                await asyncio.sleep(_POLL)
                continue
            await child.start(self.arguments(name), self.program(name))
            self.started(name, spec)
            while child.alive and self.desired_spec(name) == spec:
                await asyncio.sleep(_POLL)
            if child.alive:
                self.stopping(name)
                await self._stop(name)
            elif not self._shutting_down:
                await self._clock.sleep(settings.RETRY, at_least=1.0)

    async def _stop(self, name: str) -> None:
        """Stop a component gracefully. The API server is not ready from then on, whatever its last probe returned."""
        if name == API_SERVER:
            self._stopping = True
            self._ready.clear()
        await self._children[name].stop()
        if name == API_SERVER:
            self._stopping = False
            self._ready.clear()
            self._close_client()

    def _close_client(self) -> None:
        if self._client:
            self._client.close()
            self._client = None

    async def _watch(self) -> None:
        while True:
            response = await self.call("/readyz")
            if response and response.status == 200 and not self._stopping:
                await self.reconcile()
                if not self._stopping:  # a stop may have begun during the await
                    self._ready.set()
            elif not self._children[API_SERVER].alive:
                self._ready.clear()
            await asyncio.sleep(_POLL if not self._ready.is_set() else 1.0)
