"""Cordon, drain, annotate and delete a machine's Node, through any control plane whose API server is ready."""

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
_QUICK_PROBE = Patience(timeout=10)
"""For the uncordon after an error. It is short, so that the original error is reported soon."""
_READYZ_TIMEOUT = 10.0
"""The most seconds to wait for one API server's /readyz."""
_TALOS_DRAIN = 300.0
"""Seconds for which Talos drains a Node itself, in the legacy Upgrade call and in a graceful reset."""


class MachineNode:
    """The Kubernetes Node of one machine. Methods raise NotReady, KubernetesError and Refused."""

    def __init__(self, task: Task, fleet: Fleet, patience: Patience) -> None:
        self._task = task
        self._fleet = fleet
        self._patience = patience
        self._has_pods_left = False

    async def read(self, patience: Patience | None = None) -> Node | None:
        """Return the Node, or None if the machine has none."""
        return await self._with_retries(self._find, patience)

    async def note(self, marker: Marker) -> None:
        """Record the progress of an installation in the Node's annotations."""

        async def annotate(client: Client) -> None:
            node = await self._require_node(client)
            await nodes.annotate(client, node.name, {ANNOTATION: marker.text})

        await self._with_retries(annotate)

    async def empty(self) -> None:
        """Cordon and drain the Node. Call this inside ``restored``.

        If pods remain after the timeout, raise DrainError unless the stack file says to continue.
        """
        self._has_pods_left = not self._task.drain_timeout
        try:
            await self._cordon_and_drain()
        except DrainError as error:
            if not self._task.go_on_undrained:
                raise
            self._patience.report(f"{error}; continuing anyway, as the stack file allows")
            self._has_pods_left = True

    def allow_for_talos_drain(self, patience: Patience) -> Patience:
        """Extend the wait for a call in which Talos drains first, if our own drain has left pods on the Node."""
        return replace(patience, timeout=patience.timeout + _TALOS_DRAIN) if self._has_pods_left else patience

    @contextlib.asynccontextmanager
    async def restored(self) -> AsyncIterator[None]:
        """Uncordon the Node if the block fails, even if the cordon is from an earlier update."""
        try:
            yield
        except (NotReady, TalosError, KubernetesError, DrainError, Refused):
            try:
                await self.release_cordon(_QUICK_PROBE)
            except (NotReady, KubernetesError) as error:
                name = self._task.machine.name
                self._patience.report(f"{name}: may still be cordoned ({error}); run `kubectl uncordon {name}`")
            raise

    async def _cordon_and_drain(self) -> None:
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
            node = await self._find(client)
            if node and CORDON in node.annotations:
                await nodes.uncordon(client, node.name, CORDON)

        await self._with_retries(uncordon, patience)

    async def delete(self) -> None:
        """Delete the Node. If the machine joins again, it registers a new one."""
        client = await self._api()
        if node := await self._find(client):
            await nodes.delete(client, node.name)

    async def delete_former(self) -> None:
        """Delete the Node with the machine's old name, if it has registered another under a new name."""
        machine, client = self._task.machine, await self._api()
        names = {node.name for node in await nodes.nodes(client) if machine.address in node.addresses}
        if machine.name in names and len(names) > 1:
            await nodes.delete(client, machine.name)

    async def _find(self, client: Client) -> Node | None:
        return await nodes.node_at(client, self._task.machine.address, self._task.machine.name)

    async def _require_node(self, client: Client) -> Node:
        node = await self._find(client)
        if node is None:
            name = self._task.machine.name
            raise Refused(f"{name}: cannot drain, because its Node is not registered; see `kubectl get nodes`")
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
    """Yield the client pool and the wait options for one operation. Client errors are raised as Refused."""
    patience = Patience(timeout=timeout, pace=CLOSELY, report=report)
    try:
        async with patience.fleet(credentials) as fleet:
            yield fleet, patience
    except (NotReady, TalosError, CredentialsError, KubernetesError, DrainError) as error:
        raise Refused(str(error)) from None


async def ready_api(fleet: Fleet, control_planes: Sequence[Machine], machine: Machine, patience: Patience) -> Client:
    """Wait for a ready API server and return its client. ``machine`` is tried last, because it is about to go down."""
    within = min(_READYZ_TIMEOUT, patience.timeout / (len(control_planes) + 1))  # leaves time to try them all

    async def probe() -> Client | Unmet:
        problems = []
        for node in sorted(control_planes, key=lambda node: node == machine):
            result = await _client_if_ready(fleet, node, within)
            if not isinstance(result, str):
                return result
            problems.append(result)
        return Unmet("; ".join(problems), "see `talosctl health`", "a ready Kubernetes API server")

    return await until_met(machine, probe, patience)


async def _client_if_ready(fleet: Fleet, node: Machine, within: float) -> Client | str:
    """Return a client if a control plane's API server is ready within the timeout, and otherwise why it is not."""
    try:
        async with asyncio.timeout(within):
            endpoint = fleet.kubernetes_url(node), await fleet.kubernetes_context(node)
            client = await fleet.kept(endpoint, lambda: Client(*endpoint))
            return client if await client.ready() else f"the API server on {node.name} is not ready"
    except TimeoutError:
        return f"{node.name} does not respond"
    except (TalosError, CredentialsError, KubernetesError) as error:
        fleet.forget_kubernetes(node)
        return str(error)


def _is_transient(error: KubernetesError) -> bool:
    return error.status is None or error.status in _RETRYABLE or error.status >= HTTPStatus.INTERNAL_SERVER_ERROR


def state_of(node: Node | None) -> tuple[Marker | None, bool]:
    """Return a Node's upgrade marker, and whether this provider has cordoned it."""
    if node is None:
        return None, False
    return marker_in(node.annotations), CORDON in node.annotations
