"""Watch the Leases of nodes, through any API server that is ready. No two clocks are compared."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from typing import NoReturn

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.hedging import hedged
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core.once import Once
from talos_stacks.lifecycle.health import etcd_alarms, kubelet
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.lease import Heartbeat, renewal_timeout
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions, label, poll_until
from talos_stacks.lifecycle.health.probes import ONE_SLOW_TRY
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import NodeRef

CLIENT_ERRORS = (NotReady, KubernetesError, TalosError)
_BACKOFF = Backoff(first=0.05, longest=0.25)
_CONCURRENCY = 20
_WAITING_FOR = "its kubelet to renew its Lease"
_ALARM_INTERVAL = 3.0  # seconds


class LeasesFrozen(NotReady):
    """etcd has an alarm, so no kubelet can renew its Lease."""


class LeaseReader:
    """Keeps one API server until a request to it fails."""

    def __init__(self, control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._control_planes = control_planes
        self.client_pool = client_pool
        self._wait_options = replace(wait_options, backoff=_BACKOFF)
        self._api = Once(self._find_api)
        self._slots = asyncio.Semaphore(_CONCURRENCY)

    async def list_nodes(self) -> Sequence[Node]:
        """Return all Nodes. Raises NotReady and KubernetesError."""
        async with self._using_api() as api:
            return list(await nodes.nodes(api))

    async def annotate(self, node_name: str, annotations: Mapping[str, str | None]) -> None:
        """Change the annotations of a Node. Raises NotReady and KubernetesError."""
        async with self._using_api() as api:
            await nodes.annotate(api, node_name, annotations)

    async def heartbeat(self, machine: Addressable) -> Heartbeat | None:
        """Read the Lease under the node's current name, or return None if it has no Node. Raises CLIENT_ERRORS."""
        name = await kubelet.node_name(await self.client_pool.client(machine))
        if name is None:
            return None
        async with self._using_api() as api, self._slots:
            node = await nodes.node_at(api, str(machine.address), name or machine.name)
            return Heartbeat(node, await nodes.last_heartbeat(api, node.name)) if node else None

    async def wait_for_renewal(
        self, machine: Addressable, timeout: float | None = None, *, has_restarted: bool = False
    ) -> None:
        """Wait for the next renewal, or with ``has_restarted`` for one since the kubelet's start.

        Raises NotReady, and LeasesFrozen as soon as etcd has an alarm.
        """
        client, renewals = await self.client_pool.client(machine), set[float]()
        hint = (
            "if a change caused this, revert it and run `up` again;"
            f" `talosctl -n {machine.address} logs kubelet` shows why"
        )

        async def find_problem() -> Unmet | None:
            heartbeat = await self.heartbeat(machine)
            if heartbeat is None:
                if await kubelet.node_name(client) is None:
                    return None
                return Unmet(f"{machine.name} has no Node", kubelet.registration_hint(machine), _WAITING_FOR)
            renewals.add(heartbeat.renewed)
            if heartbeat.renewed and len(renewals) > 1:
                return None
            service = (await client.services()).get("kubelet") if has_restarted else None
            if service and heartbeat.renewed > service.started:
                return None
            seen = f"the kubelet of {machine.name} has not renewed its Lease, so the node is cut off from the cluster"
            return Unmet(seen, hint, _WAITING_FOR)

        async def probe() -> Unmet | None:
            try:
                return await find_problem()
            except CLIENT_ERRORS as error:
                return Unmet(describe_error(error), hint, _WAITING_FOR)

        if timeout is None:
            timeout = self._wait_options.timeout
            with contextlib.suppress(TalosError):
                timeout = max(timeout, renewal_timeout(await client.machine_configuration()))
        renewal = poll_until(machine, probe, replace(self._wait_options, timeout=timeout))
        await hedged(renewal, lambda: self._fail_at_alarm(machine))

    async def is_renewed_within(self, machine: Addressable, seconds: float) -> bool:
        """Return whether the node renews its Lease in this time."""
        try:
            await self.wait_for_renewal(machine, seconds)
        except NotReady:
            return False
        return True

    async def _fail_at_alarm(self, machine: Addressable) -> NoReturn:
        clock = asyncio.get_running_loop().time
        start = clock()
        while True:
            await asyncio.sleep(_ALARM_INTERVAL)
            if alarms := await etcd_alarms.active_alarms(self.client_pool, self._control_planes):
                seen = f"etcd has a {alarms[0].kind} alarm, so no Lease can be renewed"
                hint = "run `talos-stacks etcd status` for the repair"
                raise LeasesFrozen(label(machine), _WAITING_FOR, seen, hint, waited=clock() - start)

    @contextlib.asynccontextmanager
    async def _using_api(self) -> AsyncIterator[Client]:
        try:
            yield await self._api()
        except (NotReady, KubernetesError):
            self._api = Once(self._find_api)
            raise

    async def _find_api(self) -> Client:
        return await ready_api(self.client_pool, self._control_planes, self._control_planes[-1], ONE_SLOW_TRY)


def describe_error(error: Exception) -> str:
    """Describe one of the CLIENT_ERRORS."""
    return f"no API server is ready: {error.seen}" if isinstance(error, NotReady) else f"a request failed: {error}"
