"""The Node of a machine, reached through a control plane whose API is ready: its marker, its cordon, its pods."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import TypeVar

from talos_stacks.clients.kubernetes import Client, DrainError, KubernetesError, drain, nodes
from talos_stacks.clients.kubernetes.nodes import Node
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import CLOSELY, Patience, Report, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, Marker, marker_in
from talos_stacks.lifecycle.node.spec import Machine, Task

T = TypeVar("T")

_RETRYABLE = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.CONFLICT, HTTPStatus.TOO_MANY_REQUESTS)
_API = "the Kubernetes API of a control plane"
_CURE = "`talosctl health` says what is missing"
_LOOK = Patience(timeout=10)
"""How long the API may take to let pods come again after a refusal, which is what has to be heard."""
_LONGEST = 10.0
"""Seconds in which a control plane says whether its API is ready."""
_TALOS_DRAIN = 300.0
"""Seconds for which Talos drains a Node itself, in the older upgrade call and in a graceful reset."""


class MachineNode:
    """Owns what this provider writes to one machine's Node. Methods raise NotReady, KubernetesError and Refused."""

    def __init__(self, task: Task, fleet: Fleet, patience: Patience) -> None:
        """Ask nobody yet."""
        self._task = task
        self._fleet = fleet
        self._patience = patience
        self._has_pods_left = False

    async def read(self, patience: Patience | None = None) -> Node | None:
        """Return the Node as it is, None where the machine has none."""
        return await self._with_retries(self._found, patience)

    async def note(self, marker: Marker) -> None:
        """Write how far the installation is."""

        async def annotate(client: Client) -> None:
            node = await self._require_node(client)
            await nodes.annotate(client, node.name, {ANNOTATION: marker.text})

        await self._with_retries(annotate)

    async def empty(self) -> None:
        """Cordon and drain, within the budgets; `restored` is around it.

        Where pods stay, it raises DrainError or goes on, as the stack file says.
        """
        self._has_pods_left = not self._task.drain_timeout
        try:
            await self._drained()
        except DrainError as error:
            if not self._task.go_on_undrained:
                raise
            self._patience.report(f"{error}; going on, as the stack file says")
            self._has_pods_left = True

    def allow_for_talos_drain(self, patience: Patience) -> Patience:
        """Extend the wait for a call in which Talos drains first, if `empty` has left pods on the Node."""
        return replace(patience, timeout=patience.timeout + _TALOS_DRAIN) if self._has_pods_left else patience

    @contextlib.asynccontextmanager
    async def restored(self) -> AsyncIterator[None]:
        """Let pods come again where a step inside is refused, also if it was an earlier run that let none come."""
        try:
            yield
        except (NotReady, TalosError, KubernetesError, DrainError, Refused):
            try:
                await self.release_cordon(_LOOK)
            except (NotReady, KubernetesError) as error:
                name = self._task.machine.name
                self._patience.report(
                    f"{name}: may still be cordoned ({error}); `kubectl uncordon {name}` lets pods come again"
                )
            raise

    async def _drained(self) -> None:
        async def cordon(client: Client) -> tuple[Client, Node]:
            node = await self._require_node(client)
            if not node.unschedulable:
                await nodes.cordon(client, node.name, CORDON)
            return client, node

        client, node = await self._with_retries(cordon)
        if self._task.drain_timeout:
            await drain(client, node.name, timeout=self._task.drain_timeout, report=self._patience.report)

    async def finish(self) -> None:
        """Remove the upgrade marker, and the cordon if this provider set it."""

        async def clean_up(client: Client) -> None:
            node = await self._require_node(client)
            if CORDON in node.annotations:
                await nodes.uncordon(client, node.name, CORDON, ANNOTATION)
            elif ANNOTATION in node.annotations:
                await nodes.annotate(client, node.name, {ANNOTATION: None})

        await self._with_retries(clean_up)

    async def release_cordon(self, patience: Patience | None = None) -> None:
        """Uncordon the Node if this provider cordoned it."""

        async def uncordon(client: Client) -> None:
            node = await self._found(client)
            if node and CORDON in node.annotations:
                await nodes.uncordon(client, node.name, CORDON)

        await self._with_retries(uncordon, patience)

    async def delete(self) -> None:
        """Delete it; the machine is gone, and registers another one when it joins again."""
        client = await self._api()
        if node := await self._found(client):
            await nodes.delete(client, node.name)

    async def delete_former(self) -> None:
        """Delete the Node of the name that is on record, where the machine has one of another name by now."""
        machine, client = self._task.machine, await self._api()
        names = {node.name for node in await nodes.nodes(client) if machine.address in node.addresses}
        if machine.name in names and len(names) > 1:
            await nodes.delete(client, machine.name)

    async def _found(self, client: Client) -> Node | None:
        return await nodes.node_at(client, self._task.machine.address, self._task.machine.name)

    async def _require_node(self, client: Client) -> Node:
        node = await self._found(client)
        if node is None:
            name = self._task.machine.name
            raise Refused(
                f"{name}: Kubernetes has no Node of it, so its pods cannot be moved away; see `kubectl get nodes`"
            )
        return node

    async def _with_retries(self, operation: Callable[[Client], Awaitable[T]], patience: Patience | None = None) -> T:
        """Run an idempotent operation on a ready API server, and retry it after transient errors until the timeout.

        A server that has just passed /readyz can still fail a request, for example during an etcd leader election.
        The timeout never cancels a request in flight, because a canceled write could still take effect later.
        """
        patience, clock = patience or self._patience, asyncio.get_running_loop().time
        deadline, pause, reported = clock() + patience.timeout, patience.pace.first, ""
        while True:
            client = await self._api(patience)
            try:
                return await operation(client)
            except KubernetesError as error:
                if not _is_transient(error) or clock() + pause > deadline:
                    raise
                if str(error) != reported:
                    reported = str(error)
                    patience.report(f"{self._task.machine.name}: {error}; retrying")
            await asyncio.sleep(pause)
            pause = min(pause * patience.pace.factor, patience.pace.longest)

    async def _api(self, patience: Patience | None = None) -> Client:
        return await ready_api(self._fleet, self._task.control_planes, self._task.machine, patience or self._patience)


@contextlib.asynccontextmanager
async def at_work(timeout: float, credentials: Credentials, report: Report) -> AsyncIterator[tuple[Fleet, Patience]]:
    """Lend the machines for one piece of work. Raises Refused for whatever stops it."""
    patience = Patience(timeout=timeout, pace=CLOSELY, report=report)
    try:
        async with patience.fleet(credentials) as fleet:
            yield fleet, patience
    except (NotReady, TalosError, CredentialsError, KubernetesError, DrainError) as error:
        raise Refused(str(error)) from None


async def ready_api(fleet: Fleet, control_planes: Sequence[Machine], machine: Machine, patience: Patience) -> Client:
    """Wait for a control plane whose Kubernetes API is ready; the machine itself comes last, as it goes down."""
    within = min(_LONGEST, patience.timeout / (len(control_planes) + 1))  # so that each has its turn

    async def look() -> Client | Unmet:
        seen = []
        for plane in sorted(control_planes, key=lambda plane: plane == machine):
            found = await _ready(fleet, plane, within)
            if not isinstance(found, str):
                return found
            seen.append(found)
        return Unmet("; ".join(seen), _CURE, _API)

    return await until_met(machine, look, patience)


async def _ready(fleet: Fleet, plane: Machine, within: float) -> Client | str:
    """Return the client of a control plane's API where that is ready within so many seconds, or why it is not."""
    try:
        async with asyncio.timeout(within):
            way = fleet.kubernetes_url(plane), await fleet.kubernetes_context(plane)
            client = await fleet.kept(way, lambda: Client(*way))
            return client if await client.ready() else f"{plane.name} answers, and is not ready"
    except TimeoutError:
        return f"{plane.name} does not answer"
    except (TalosError, CredentialsError, KubernetesError) as error:
        fleet.forget_kubernetes(plane)
        return str(error)


def _is_transient(error: KubernetesError) -> bool:
    return error.status is None or error.status in _RETRYABLE or error.status >= HTTPStatus.INTERNAL_SERVER_ERROR


def state_of(node: Node | None) -> tuple[Marker | None, bool]:
    """Return what this provider noted on a Node: the installation, and whether it cordoned it."""
    if node is None:
        return None, False
    return marker_in(node.annotations), CORDON in node.annotations
