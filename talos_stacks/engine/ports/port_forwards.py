"""Open and close a gateway's port forwards to the nodes (``platform.talosApi.open: during-up``).

The port forwards are not Pulumi resources, because a failed or interrupted update would leave them open. Only
``port_keeper`` opens them. It keeps adding missing ones, since the first update creates the gateway itself. Several
keepers can run at once, on any machines, and ``port_leases`` tells which of them closes the ports.

With ``open: true``, this applies to the forwards to nodes in maintenance mode, and the others stay open. With
``platform.kubernetesApi.open``, the forward to the cluster's endpoint is opened like the others, and is not closed.
"""

import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import partial
from ipaddress import IPv4Address
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.console.terminal import write_message
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.ports import TALOS_API_PORT, PortForward
from talos_stacks.engine.ports import port_leases
from talos_stacks.engine.ports.port_leases import Lease, LeaseKind, Leases, find_leases
from talos_stacks.engine.stack import PulumiStack, project_folder
from talos_stacks.platforms.clients import UntrustedError
from talos_stacks.platforms.gateway import Gateway, PortForwardError, as_forwards, configured_addresses
from talos_stacks.platforms.openstack.gateway import OpenStackGateway
from talos_stacks.platforms.scaleway.gateway import ScalewayGateway
from talos_stacks.platforms.trust import with_deployed_api
from talos_stacks.project import PROJECT
from talos_stacks.state import StateIndex
from talos_stacks.state.scaleway import open_kubernetes_port
from talos_stacks.state.update_records import needs_nodes_for_preview
from talos_stacks.topology import Topology, TopologyError, load
from talos_stacks.topology.node import PortForwardMode
from talos_stacks.topology.port_forwards import endpoint_port, gateway_ports, node_ports
from talos_stacks.topology.stackfile.layers import Layer, has_extends
from talos_stacks.topology.stackfile.reading import merge_in_folder

_CLUSTER_CONFIG = f"{PROJECT}:cluster"
_GATEWAYS: Mapping[str, type[Gateway]] = {"openstack": OpenStackGateway, "scaleway": ScalewayGateway}
_CLOSE_ATTEMPTS = 5


class Purpose(StrEnum):
    """Why the ports are opened."""

    UPDATE = "update"
    PREVIEW = "preview"
    """The preview of an update. Only these two use the platform's URL in the stack file."""
    REPAIR = "repair"
    """A refresh or a reset, which must reach nodes in maintenance mode too."""
    REBUILD = "rebuild"
    """The state is lost, so it does not say which forwards are meant to stay open."""
    DESTROY = "destroy"
    COMMAND = "command"
    """Any other use of the deployed nodes."""


class PortForwards:
    """One process's use of the port forwards to the nodes of a stack. Methods raise PortForwardError."""

    def __init__(self, stack: PulumiStack, topology: Topology, secret: str, purpose: Purpose) -> None:
        """Read the state of a stack that has a gateway."""
        state = _read_state(stack)
        if purpose not in (Purpose.UPDATE, Purpose.PREVIEW):
            topology = with_deployed_api(topology, state)
        with _translate_untrusted():
            self.gateway = _GATEWAYS[topology.platform.kind](topology, secret, state, partial(_read_state, stack))
        self._stack = stack
        self._topology = topology
        self._purpose = purpose
        self._mode = topology.platform.port_forward_mode
        deployed = _deployed_addresses(state)
        self.has_nodes = any(resource.type == tokens.MEMBERSHIP for resource in state)
        # An update waits for its nodes, except when it looks for the work of an earlier one.
        self._asks_once = purpose is Purpose.PREVIEW or (purpose is Purpose.UPDATE and needs_nodes_for_preview(state))
        self._deployed = deployed
        self._ports = as_forwards(gateway_ports(topology, map(IPv4Address, deployed)))
        self._lasting_port = _lasting_port(topology, state, purpose)
        self._former_port = open_kubernetes_port(state)
        unneeded = _unneeded_addresses(topology, state, purpose)
        self._needed = {port for port in self._ports if port.address not in unneeded}
        nodes = (*topology.controlplanes, *topology.workers, *topology.retiring)
        addresses = dict.fromkeys([*(str(node.address) for node in nodes), *sorted(deployed)])
        self._addresses = sorted(addresses, key=lambda address: address not in deployed)
        self._leases = Leases(self.gateway, self._addresses)
        self._last_message = ""
        self._has_warned_of_lease = False

    async def open(self) -> bool:
        """Open the ports, or close them again if that fails. Return False if they are open, but not ours to close."""
        with self.gateway.translate_errors():
            if await self._are_open_without_lease():
                return False
            if self._purpose is Purpose.REBUILD:
                await self.gateway.keep_existing()
            await self._hold(self._lease_kind)
        try:
            with self.gateway.translate_errors():
                await self._leases.wait_for_closing()
                await self._open_missing()
                await self._warn_without_lease()
                if self._purpose is Purpose.COMMAND or (self._asks_once and self._mode == "during-up"):
                    await self._wait_until_usable()
        except BaseException as error:
            if not (isinstance(error, PortForwardError) and error.is_permanent):  # Closing would fail too.
                await self.close()
            raise
        return True

    async def keep_open_until(self, end: asyncio.Task[Any]) -> None:
        """Renew the lease and add the missing ports until a task ends, and then close the ports."""
        try:
            await asyncio.wait([end], timeout=port_leases.POLL_SECONDS)
            while not end.done():
                try:  # This is never canceled, because the platform could still open a port after the closing.
                    with self.gateway.translate_errors():
                        await self._hold(self._lease_kind)
                        await self._open_missing()
                        await self._warn_without_lease()
                except PortForwardError as error:
                    self._print_if_new(str(error))
                await asyncio.wait([end], timeout=port_leases.POLL_SECONDS)
        finally:
            await asyncio.wait([end])
            await self.close()

    async def close(self) -> int:
        """Close the ports that no other process uses, and return how many were open."""
        return await self._try_closing(self._close_unless_used)

    async def close_leftovers(self, *, is_locked: bool = False) -> int:
        """Close the ports that only killed processes have used, and return how many were open.

        If the stack ``is_locked``, ports without any lease stay open. Their update may be running, and cannot answer.
        """

        async def attempt() -> int:
            forwards = await self.gateway.forwards()
            if is_locked and not self._leases.others_among(forwards):
                return 0
            if any(forward in self._ports or forward.address in self._addresses for forward in forwards):
                await self._hold(self._lease_kind)  # It protects the ports while the other leases are missing.
                await self._leases.remove_abandoned()
                return await self._close_unless_used()
            return 0

        return await self._try_closing(attempt)

    @property
    def _lease_kind(self) -> LeaseKind:
        if self._mode is True:
            return LeaseKind.PERMANENT
        return LeaseKind.COMMAND if self._purpose is Purpose.COMMAND else LeaseKind.UPDATE

    async def _hold(self, kind: LeaseKind) -> None:
        if self._mode:
            await self._leases.hold(kind)

    async def _warn_without_lease(self) -> None:
        """Warn once if the gateway accepts the forwards to the nodes, but no lease."""
        if not self._mode or self._leases.is_held or self._has_warned_of_lease:
            return
        if self._needed.isdisjoint(await self.gateway.forwards()):  # The gateway or the nodes do not exist yet.
            return
        await self._hold(self._lease_kind)  # They may have been created since the last attempt.
        if not self._leases.is_held:
            self._has_warned_of_lease = True
            print_notice(
                f"warning: the gateway of {self._stack.name} has accepted no lease, so another command or update may"
                " close the ports that this one uses; run one at a time, and check the gateway's port forwards"
                " (docs/how-to/remote-access.md#commands-that-run-at-the-same-time)"
            )

    async def _are_open_without_lease(self) -> bool:
        """Detect the ports of an older release's update, and those of an ``open: true`` that this checkout lacks."""
        if self._mode is True or self._purpose not in (Purpose.COMMAND, Purpose.PREVIEW):
            return False
        if not await self._leases.wait_for_closing():
            return False
        forwards = await self.gateway.forwards()
        kinds = {lease.kind for lease in self._leases.others_among(forwards)}
        # The port for kubectl stays open without a lease, also after a first update that has recorded nothing.
        talos = {port for port in self._needed if port.private == TALOS_API_PORT}
        if kinds - {LeaseKind.PERMANENT} or talos.isdisjoint(forwards):
            return False
        if not self._needed.issubset(forwards):
            print_notice(f"warning: only some ports to the nodes are open; unless an update runs, {self._recover_hint}")
        return True

    async def _open_missing(self) -> None:
        rejection = await self.gateway.open(self._needed)
        # If two processes create the same forward, the platform rejects one of them.
        if rejection and not self._needed.issubset(await self.gateway.forwards()):
            self._print_if_new(rejection)

    async def _wait_until_usable(self) -> None:
        """A gateway applies a forward some time after its API has accepted it, and a command asks each node once."""
        talos = {port for port in self._needed if port.private == TALOS_API_PORT}
        existing = talos.intersection(await self.gateway.forwards())
        if self._purpose is not Purpose.COMMAND:  # The update may create the gateway, or some of the nodes.
            existing = {port for port in existing if port.address in self._deployed}
        elif talos and not existing:
            address = self._topology.platform.gateway_addresses[0]
            raise PortForwardError(f"platform.gateway.address: {address}: has accepted no port forward to a node")
        await self.gateway.wait_for_answers(existing)

    async def _try_closing(self, attempt: Callable[[], Awaitable[int]]) -> int:
        for number in range(_CLOSE_ATTEMPTS):
            await asyncio.sleep(port_leases.POLL_SECONDS if number else 0)
            try:
                with self.gateway.translate_errors():
                    count = await attempt()
            except PortForwardError as error:
                last_error = error
                if error.is_permanent:
                    break
            else:
                self._warn_of_unchecked()
                return count
        raise PortForwardError(
            f"THE NODES OF {self._stack.name} MAY STILL BE OPEN TO {self.gateway.audience}: {last_error};"
            f" {self._recover_hint} to try closing the ports again"
        )

    async def _close_unless_used(self) -> int:
        with contextlib.suppress(PortForwardError), self.gateway.translate_errors():  # A full quota must not stop this.
            await self._hold(LeaseKind.CLOSING)
        # No forward may be left when a destroy deletes the ports that they lead to.
        is_destroyed = self._purpose is Purpose.DESTROY
        ended = await self._leases.others() if is_destroyed else []
        running = [] if is_destroyed else await self._leases.running_holders()
        users = {lease.kind for lease in running} - {LeaseKind.CLOSING}
        ports = [port for port in await self._unused_ports(users) if port.public != self._lasting_port]
        if ports and self._former_port not in (None, self._lasting_port):  # The endpoint may have had another address.
            ports += [port for port in await self.gateway.forwards() if port.public == self._former_port]
        count = await self.gateway.close(ports) if ports else 0
        if self._lasting_port and self._purpose is Purpose.UPDATE:  # After `open: true`, Pulumi has just deleted it.
            await self.gateway.open([port for port in self._ports if port.public == self._lasting_port])
        await self._leases.remove(ended)
        await self._leases.release()
        if users:
            print_notice(
                f"another command or update uses the ports of {self._stack.name}, and closes them when it ends; if it"
                f" was killed, {self._recover_hint}"
            )
        if not all(lease.is_valid for lease in running):
            print_notice(
                "warning: the clocks of this machine and of that command's machine differ by more than five minutes;"
                " correct the wrong one (docs/how-to/remote-access.md#commands-that-run-at-the-same-time)"
            )
        return count

    async def _unused_ports(self, users: Collection[LeaseKind]) -> Collection[PortForward]:
        """Return the ports to close while processes with these leases keep running."""
        is_now_permanent = self._purpose is Purpose.COMMAND and LeaseKind.PERMANENT in self._leases.seen
        if is_now_permanent or LeaseKind.UPDATE in users or LeaseKind.PERMANENT in users:
            return ()
        if self._mode is True or not (self._leases.seen or self._purpose is Purpose.COMMAND or self._former_port):
            return self._ports
        try:  # An update may have added or removed nodes in the meantime, and a destroy ends kubectl's port.
            state = await asyncio.to_thread(_read_state, self._stack)
        except PortForwardError:  # An unreadable state must not keep the known ports open.
            return () if users else self._ports
        deployed = _deployed_addresses(state)
        self._lasting_port = _lasting_port(self._topology, state, self._purpose)
        if users:
            return [port for port in self._ports if port.address in self._addresses and port.address not in deployed]
        return self._ports | as_forwards(node_ports(self._topology, map(IPv4Address, deployed)))

    @property
    def _recover_hint(self) -> str:
        return f"run `talos-stacks recover --stack {self._stack.name}`"

    def _warn_of_unchecked(self) -> None:
        for forward in sorted(self.gateway.unchecked, key=lambda forward: forward.public):
            print_notice(
                f"warning: port {forward.public} of the gateway stays open, but {forward.address} did not answer"
                " through it, so it is not known to be configured. In maintenance mode, it would accept a config from"
                " anyone who reaches that port. If it was reset, run"
                f" `talos-stacks up --stack {self._stack.name} --refresh`"
            )

    def _print_if_new(self, line: str) -> None:
        if line != self._last_message:
            print_notice(line)
        self._last_message = line


async def open_since(topology: Topology, secrets: Mapping[str, str], state: StateIndex) -> dict[str, str]:
    """Return, by node address, the time since which a port to it is open, whoever opened it.

    With ``during-up``, ports that are in use do not count. On OpenStack, the time is empty. Raises PortForwardError.
    """
    kind = _GATEWAYS.get(topology.platform.kind)
    if kind is None or kind.secret_name not in secrets:
        return {}
    addresses = {str(node.address) for node in topology.nodes}
    with _translate_untrusted():
        forwards = await kind.open_since(with_deployed_api(topology, state), secrets[kind.secret_name], state)
    is_in_use = any(lease.is_valid for lease in find_leases(forwards, addresses))
    if is_in_use and topology.platform.port_forward_mode == "during-up":
        return {}
    exposed = [forward for forward in forwards if forward.address in addresses and kind.is_exposing(forward)]
    lasting = open_kubernetes_port(state)
    return {port.address: forwards[port] for port in exposed if not Lease.parse(port) and port.public != lasting}


def may_need_open_ports(raw_cluster: object) -> bool:
    """Return False if ``run_with_open_ports`` certainly has nothing to do for the ``cluster`` of a stack file."""
    try:
        return gateway_type(load(raw_cluster)) is not None
    except TopologyError:
        return True


def gateway_type(topology: Topology, modes: Sequence[PortForwardMode] = ("during-up",)) -> type[Gateway] | None:
    """Return the platform's gateway if a command for these ``modes`` must open or close its forwards."""
    kind = _GATEWAYS.get(topology.platform.kind)
    return kind if kind and kind.has_unmanaged_forwards(topology, modes) else None


def configured_cluster(stack: PulumiStack) -> Any:
    """Return the raw cluster in a stack's config with its shared settings, or None. Raises StackFileError."""
    cluster = stack.config().get(_CLUSTER_CONFIG, {}).get("objectValue")
    if not has_extends(cluster):
        return cluster
    return merge_in_folder(Layer("", cluster), project_folder(stack.folder)).values


def configured_secret(stack: PulumiStack, kind: type[Gateway]) -> str:
    """Return the platform's credential in a stack's config. Raises PortForwardError."""
    key: str = stack.config("--show-secrets").get(f"{PROJECT}:{kind.secret_name}", {}).get("value", "")
    if not key:
        raise PortForwardError(
            f"cannot read the secrets of {stack.name}, which are needed to open and close the gateway's ports; set"
            " PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE, and check with `talos-stacks pulumi config`"
        )
    return key


@contextlib.contextmanager
def _translate_untrusted() -> Iterator[None]:
    try:
        yield
    except UntrustedError as error:
        raise PortForwardError(str(error), is_permanent=True) from None


def _read_state(stack: PulumiStack) -> StateIndex:
    try:
        return StateIndex.of_deployment(stack.deployment())
    except PulumiError as error:
        raise PortForwardError(f"cannot read the state of {stack.name}: {error}") from None


def _deployed_addresses(state: StateIndex) -> set[str]:
    """Return the node addresses in the state. A node that has left the stack file must be reached to be removed."""
    members = {resource.inputs["address"] for resource in state if resource.type == tokens.MEMBERSHIP}
    return members | configured_addresses(state)


def _lasting_port(topology: Topology, state: StateIndex, purpose: Purpose) -> int | None:
    """Return the public port that stays open for kubectl. Only an update follows a change of the stack file."""
    if purpose is Purpose.DESTROY:
        return None
    if purpose in (Purpose.UPDATE, Purpose.REBUILD):
        return endpoint_port(topology).public_port if topology.platform.keeps_kubernetes_api_open else None
    return open_kubernetes_port(state)


def _unneeded_addresses(topology: Topology, state: StateIndex, purpose: Purpose) -> set[str]:
    """Return the addresses in the stack file that get no port: of retired nodes, and of new ones until an update."""
    deployed = _deployed_addresses(state)
    is_state_lost = not deployed and not state.cluster.only(tokens.SECRETS)
    if purpose is Purpose.REBUILD or (purpose is Purpose.COMMAND and is_state_lost):
        return set()
    current = {str(node.address) for node in topology.nodes}
    retired = {str(node.address) for node in topology.retiring}
    if purpose in (Purpose.COMMAND, Purpose.PREVIEW):
        return (retired | current) - deployed
    with_machine = {str(node.address) for node in topology.retiring if node.name in state.cluster.machines}
    return retired - current - deployed - with_machine


def print_notice(line: object) -> None:
    """Print a line about the ports. A terminal that has been closed must not keep them from closing."""
    with contextlib.suppress(OSError):
        write_message(str(line), sys.stderr)
