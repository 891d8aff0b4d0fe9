"""The real components of one control plane: started, watched, and cut as the machine is."""

import asyncio
import contextlib
import ssl
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.loadbalancer import LoadBalancer
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.child import Child
from talos_stacks.simulator.machine.http import Answer, Client
from talos_stacks.simulator.machine.kubernetes.files import API_PORT

API_SERVER = "kube-apiserver"
_POLL = 0.2  # real seconds: these programs keep real time


class Components(ABC):
    """Owns the processes of one machine, and the shared addresses that lead to its API server at ``address``.

    ``running``: the API server was ready after its last start.
    """

    def __init__(self, address: str, clock: Clock, children: Mapping[str, Child]) -> None:
        """Nothing runs yet; ``children`` are the programs by the components' names, and the API server is one."""
        self.address = address
        self._clock = clock
        self._children = children
        self._shared: dict[str, LoadBalancer] = {}
        self._ready = asyncio.Event()
        self._ends = self._stopping = False
        self._client: Client | None = None

    def made_from(self, name: str) -> object:
        """Return what a component runs from: it restarts when that changes, and does not run while it is None."""
        return name

    def started(self, name: str, made_from: object) -> None:  # noqa: B027 - optional
        """Note that a component's process has started."""

    def stopping(self, name: str) -> None:  # noqa: B027 - optional
        """Note that a component is stopped to be replaced."""

    def program(self, name: str) -> Path | None:
        """Return the program of a component; None for the one that it began with."""
        return None

    @abstractmethod
    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        """Return those of a component."""

    @abstractmethod
    def administrator(self) -> ssl.SSLContext:
        """Return TLS of somebody who may do everything."""

    @abstractmethod
    async def tend(self) -> None:
        """Do what is to be done while the API server is ready; at first before it counts as ``running``."""

    @property
    def running(self) -> bool:
        """Whether the API server serves."""
        return self._ready.is_set() and self._children[API_SERVER].alive

    @property
    def shared(self) -> list[str]:
        """The shared addresses that lead here now."""
        return list(self._shared)

    async def keep_up(self) -> None:
        """Run the components until cancelled; all but the API server begin when that is ready."""
        self._ends = False
        try:
            async with asyncio.TaskGroup() as tasks:
                for name in self._children:
                    tasks.create_task(self._keep_up(name))
                tasks.create_task(self._watch())
        finally:
            self.close()

    async def hold(self, ip: str) -> bool:
        """Lead a shared address to this API server; false while that cannot be."""
        if ip not in self._shared and self.running:
            way = LoadBalancer([self.address])
            with contextlib.suppress(OSError):
                await way.listen(ip, API_PORT)
                self._shared[ip] = way
        return ip in self._shared

    def release(self, ip: str) -> None:
        """Lead it here no more."""
        if way := self._shared.pop(ip, None):
            way.close()

    async def stop(self) -> None:
        """End as the pods of a machine that goes down: the API server answers what it was asked."""
        self._ends = True
        await asyncio.gather(*map(self._stop, self._children))

    def close(self) -> None:
        """Cut everything at once, and forget who has asked: the authority may become another one."""
        self._ready.clear()
        self._forget_client()
        for child in self._children.values():
            child.cut()
        for ip in list(self._shared):
            self.release(ip)

    async def registered(self) -> list[dict[str, Any]]:
        """Return every Node; none while the API server does not answer."""
        answer = await self.call("/api/v1/nodes")
        return list(answer.json()["items"]) if answer and answer.status == 200 else []

    async def call(self, path: str, method: str = "GET", body: object = None, content: str = "") -> Answer | None:
        """Ask this API server as an administrator; None where it does not answer.

        ``content`` is the type of the body, if it is neither an object nor a merge patch.
        """
        usual = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"content-type": content or usual}
        self._client = self._client or Client(self.administrator())
        try:
            return await self._client.ask(self.address, API_PORT, path, method=method, body=body, headers=headers)
        except (OSError, TimeoutError):
            return None

    async def _keep_up(self, name: str) -> None:
        child = self._children[name]
        while not self._ends:
            if name != API_SERVER:
                await self._ready.wait()
            if (made_from := self.made_from(name)) is None:
                await asyncio.sleep(_POLL)
                continue
            await child.start(self.arguments(name), self.program(name))
            self.started(name, made_from)
            while child.alive and self.made_from(name) == made_from:
                await asyncio.sleep(_POLL)
            if child.alive:
                self.stopping(name)
                await self._stop(name)
            elif not self._ends:
                await self._clock.sleep(durations.RETRY, at_least=1.0)

    async def _stop(self, name: str) -> None:
        """End a component politely. An API server is not ready from then on, whatever it answered a moment before."""
        if name == API_SERVER:
            self._stopping = True
            self._ready.clear()
        await self._children[name].stop()
        if name == API_SERVER:
            self._stopping = False
            self._ready.clear()
            self._forget_client()

    def _forget_client(self) -> None:
        if self._client:
            self._client.close()
            self._client = None

    async def _watch(self) -> None:
        while True:
            answer = await self.call("/readyz")
            if answer and answer.status == 200 and not self._stopping:
                await self.tend()
                if not self._stopping:  # by now
                    self._ready.set()
            elif not self._children[API_SERVER].alive:
                self._ready.clear()
            await asyncio.sleep(_POLL if not self._ready.is_set() else 1.0)
