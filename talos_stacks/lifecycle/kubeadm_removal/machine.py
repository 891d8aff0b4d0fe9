"""Take a kubeadm machine out of service: mark its Node, release its OpenStack ports, and power it off."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.openstack import CloudError, Session
from talos_stacks.core import progress
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.lifecycle.health.polling import WaitOptions, label, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.openstack.kubeadm_servers import OpenStackServer, Pending, ServerPorts, UnknownServerError

REMOVAL = "talos-stacks.dev/removal"
PoolMember = Mapping[str, Any]
_SETTINGS = ("name", "admin_state_up", "weight", "backup", "subnet_id", "monitor_address", "monitor_port", "tags")
"""Optional fields of Octavia's ``MemberPOST``. A kubelet can edit its Node, so the stack file gives the address."""


def has_unfinished_removal(node: Node) -> bool:
    return node.is_foreign and (REMOVAL in node.annotations or CORDON in node.annotations)


def removal_annotation(node: Node, members: Iterable[PoolMember]) -> dict[str, str]:
    """Return the annotation with these pool members, and with those that an earlier attempt has deleted.

    Pulumi stores nothing about a removal that did not finish, and OpenStack forgets the settings of a deleted pool
    member.
    """
    by_port = {member["protocol_port"]: _settings(member) for member in (*recorded_members(node), *members)}
    return {REMOVAL: json.dumps({"members": list(by_port.values())}, sort_keys=True)}


def recorded_members(node: Node) -> list[PoolMember]:
    """Return the pool members that the machine had. The list is empty if the annotation is missing or invalid."""
    try:
        return [_settings(member) for member in json.loads(node.annotations[REMOVAL])["members"]]
    except LookupError, ValueError, TypeError, OverflowError, RecursionError:
        return []


def _settings(member: PoolMember) -> PoolMember:
    port = int(member["protocol_port"])
    return {"protocol_port": port, **{key: member[key] for key in _SETTINGS if member.get(key) is not None}}


_ACCESS_HINT = "check that the stack's OpenStack credentials allow this"
_HINTS: Mapping[int | None, str] = {
    HTTPStatus.NOT_FOUND: "check `platform.loadBalancerPool` and `platform.region` in the stack file",
    HTTPStatus.CONFLICT: "the load balancer is busy; see `openstack loadbalancer list`",
}


class ServerNetwork:
    """Repeats the steps of ``ServerPorts`` until they are done. Methods raise NotReady and OperationError."""

    def __init__(self, session: Session, machine: NodeRef, server: str, wait_options: WaitOptions) -> None:
        self._has_pool = bool(session.cloud.pool)
        self._machine = machine
        self._ports = ServerPorts(session, server, machine.address)
        self._wait_options = wait_options

    async def pool_members(self) -> Sequence[PoolMember]:
        if not self._has_pool:
            return []
        return await self._poll(self._ports.list_members, "the members of the load balancer's pool")

    async def rejoin_pool(self, members: Sequence[PoolMember]) -> None:
        """Create those of the machine's former pool members that are missing, and wait until all are provisioned."""
        await self._poll(partial(self._ports.add_members, members), "the machine to be added to the load balancer")

    async def leave_pool(self) -> None:
        if self._has_pool:
            await self._poll(self._ports.remove_members, "the machine to be removed from the load balancer")

    async def free_address(self) -> None:
        """Release the machine's port."""
        await self._poll(self._ports.release_port, "the machine's address to be free")

    async def _poll[T](self, step: Callable[[], Awaitable[T | Pending]], what: str) -> T:
        async def probe() -> T | Unmet:
            try:
                result = await step()
            except CloudError as error:
                result = Pending(str(error), _HINTS.get(error.status, _ACCESS_HINT), error.is_permanent)
            if isinstance(result, Pending):
                return Unmet(result.seen, result.hint, waiting_for=what, final=result.is_final)
            return result

        return await poll_until(self._machine, probe, self._wait_options)


_PORTS = {2379: "etcd", KUBERNETES_API_PORT: "the API server", 10250: "the kubelet"}
_CONNECT_TIMEOUT = 2.0  # seconds
_CLOUD_HINT = "check `openstack server show {}`; unlock, unpause or resume the server, or stop it in OpenStack"
_LOGIN_HINT = "check the stack's OpenStack credentials, `platform.authUrl` and `platform.region`"
_UNKNOWN_HINT = "correct `server` in kubeadm.nodes, or use credentials of the project that owns the server"


class Power:
    """The power state of one machine. ``cloud`` is the OpenStack session that can stop its server, if any."""

    def __init__(
        self, removal: KubeadmRemoval, node: MachineNode, wait_options: WaitOptions, cloud: Session | None
    ) -> None:
        self._machine = removal.machine
        self._node = node
        self._wait_options = wait_options
        session = cloud if removal.server else None
        self._server = OpenStackServer(session, removal.server, removal.machine.address) if session else None
        self._hint = _CLOUD_HINT.format(removal.server) if session else _manual_hint(removal)
        self.was_on = False
        """Whether any of its ports has ever accepted a connection from here."""

    async def wait_for_cloud(self) -> None:
        """Wait until OpenStack shows the server, or the machine is off without one.

        Raises NotReady, or OperationError if the server is a different machine.
        """

        async def probe() -> Unmet | None:
            try:
                if self._server:
                    await self._server.running_evidence()
            except UnknownServerError as error:
                # The Node of a deleted server stays ready for a minute, so only an open port is conclusive.
                if evidence := await self.running_evidence():
                    return Unmet(f"{error}, but {evidence}", _UNKNOWN_HINT, "its server", final=self.was_on)
            except CloudError as error:
                return Unmet(str(error), _LOGIN_HINT, "OpenStack to respond", final=error.is_permanent)
            return None

        await poll_until(self._machine, probe, self._wait_options)

    async def running_evidence(self) -> str:
        """Return the evidence that the machine is on; empty if it is off. Raises OperationError for a wrong server.

        Closed ports only prove that it is off if they were open before, because a firewall may block them.
        """
        listening = await listening_services(self._machine.address)
        self.was_on |= bool(listening)
        if listening:
            return f"{listening[0]} accepts connections"
        if self._server:
            try:
                return await self._server.running_evidence()
            except UnknownServerError:
                pass  # This proves nothing, so decide as for a machine without a server.
            except CloudError as error:
                return str(error)
        node = None if self.was_on else await self._node.read()
        return "Kubernetes reports its Node as ready" if node and node.ready else ""

    async def power_off(self) -> None:
        """Stop the server, or ask the operator to power it off, and wait. Raises NotReady and OperationError."""
        if self._server:
            self._wait_options.report(progress.activity(self._machine, "stopping its server"))
        else:
            self._wait_options.report(progress.notice(self._machine, f"ready for shutdown: {self._hint}"))

        async def probe() -> Unmet | None:
            if self._server:
                try:
                    await self._server.stop()
                except UnknownServerError:
                    pass  # It was deleted meanwhile, which the evidence has to confirm.
                except CloudError as error:
                    return Unmet(str(error), self._hint, "the server to stop", final=error.is_permanent)
            evidence = await self.running_evidence()
            return Unmet(evidence, self._hint, "the machine to be powered off") if evidence else None

        await poll_until(self._machine, probe, self._wait_options)


async def listening_services(address: str) -> list[str]:
    """Return the names of a kubeadm machine's services that accept connections from here."""
    open_ports = await asyncio.gather(*(_is_port_open(address, port) for port in _PORTS))
    return [name for name, is_open in zip(_PORTS.values(), open_ports, strict=True) if is_open]


def _manual_hint(removal: KubeadmRemoval) -> str:
    """Tell the operator what to do. Only now is the successor's API server known to be ready for a load balancer.

    Its pod is ready and its port is open some seconds earlier, while it still answers requests with 403.
    """
    if not removal.is_control_plane:
        return (
            "power it off (`sudo poweroff`), after removing it from any load balancer for NodePorts, and do not start"
            " it again: its Node would come back"
        )
    change = "removing it from" if removal.address_is_kept else f"replacing it with {label(removal.successor)} in"
    return (
        f"power it off (`sudo poweroff`), after {change} any load balancer, and do not start it again: etcd would"
        " reject it"
    )


async def _is_port_open(address: str, port: int) -> bool:
    """Return whether a port accepts connections, which it also does if the process behind it hangs."""
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            _, writer = await asyncio.open_connection(address, port)
    except OSError, TimeoutError:
        return False
    writer.close()
    return True
