"""Move one node: drain it, try the new address, reboot it into its new config, and verify that the cluster follows.

Talos renews its certificates by itself. But etcd binds its addresses only when it starts, and pods on the host network
keep the node's old IP, so the node must reboot. The other etcd members learn its new address before that.
"""

import base64
import math
import ssl
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import override
from urllib.parse import urlsplit

from talos_stacks.clients.talos import (
    ApplyMode,
    Client,
    Credentials,
    NotReady,
    TalosError,
    address_map,
    etcd_direct,
    tls,
)
from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.clients.talos.hardware import read_addresses
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.locate import Location
from talos_stacks.lifecycle.address_move.spec import DHCP_MANUAL, FAILED_MANUAL, Move
from talos_stacks.lifecycle.health.conditions import Condition, healthy_node
from talos_stacks.lifecycle.health.etcd_alarms import active_alarms
from talos_stacks.lifecycle.health.identity import require_own_member
from talos_stacks.lifecycle.health.lease import renewal_timeout
from talos_stacks.lifecycle.health.polling import WaitOptions, label, wait, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node import config_trial
from talos_stacks.lifecycle.node.config_trial import ConfigTrial, trial_end
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, operation_context
from talos_stacks.lifecycle.node.lease_gate import LeaseReader
from talos_stacks.lifecycle.node.outage import Disruption, NodeOutage
from talos_stacks.lifecycle.node.reboot import NodeReboot, PowerProbe
from talos_stacks.lifecycle.node.spec import NodeRef, Outage, PriorState
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.machineconfig.network_changes import (
    has_static_address,
    is_same_except_for_rules,
    left_after_revert,
    with_etcd_at,
    with_network_of,
)
from talos_stacks.machinery import Configuration, KeyPair, client_certificate, parse_configuration
from talos_stacks.topology import Topology


class StagingTrial(ConfigTrial):
    """A trial at the old address, which ends with the whole new config staged for the reboot."""

    def __init__(
        self, move: Move, tried: str, staged: str, seconds: int, credentials: Credentials, wait_options: WaitOptions
    ) -> None:
        super().__init__(move.old, tried, seconds, credentials, wait_options)
        self._move, self._staged = move, staged

    @override
    async def _keep(self, client: Client) -> bool:
        """Staging a config stops the timer, and leaves the tried one active."""
        if not await self._is_tried(client):
            return False
        await client.apply(self._staged, mode=ApplyMode.STAGED)
        return True


class AddressTrial(StagingTrial):
    """A trial that starts at the old address and passes only at the new one.

    The text of a tried config is unique, so only the node itself can return it.
    """

    @override
    async def _connect(self, query: Callable[[Client], Awaitable[bool | Unmet]]) -> bool | Unmet | None:
        """Query the new address. The old one only counts after the revert, because a VM keeps it during the trial."""
        result = await self._connect_to(self._move.new, query)
        if result is None:
            lost = self._lost
            if await self._connect_to(self._move.old, self._is_tried) is False:
                result = await self._connect_to(self._move.old, query)
            self._lost = lost
        return result


UPDATE_SECONDS = 20
"""How long the update may take before the reboot. Talos starts it as soon as it has the address."""
_PEER_PORT = 2380
_CLOCK_TOLERANCE = timedelta(minutes=10)


class PeerUrl:
    """The peer URL of a moving control plane, according to the other members.

    Talos updates the peer URL only while the node's own member is healthy (controllers/etcd/advertised_peer.go). A
    member that has missed 5,000 writes is healthy only after a snapshot, which the leader sends to the peer URL.
    """

    def __init__(
        self, move: Move, config: str, peers: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions
    ) -> None:
        """``config`` has the etcd CA. ``peers`` are the other control planes, and there is at least one."""
        self._move = move
        self._config = config
        self._peers = deque(peers)
        self._credentials = credentials
        self._wait_options = wait_options
        self.is_current = Condition("etcd to have the new peer URL", self._update)
        """The condition that the others know the new address. Each check tries to tell them through etcd itself."""

    async def is_outdated(self) -> bool:
        """Return whether the others know only the old address, or cannot tell."""
        try:
            async with self._wait_options.client_pool(self._credentials) as client_pool:
                return await self._find_outdated_member(client_pool) is not None
        except TalosError:
            return True

    async def wait_before_reboot(self) -> None:
        """Wait for the update. A timeout is only a warning, because the move may be what repairs the member."""
        wait_options = replace(self._wait_options, timeout=UPDATE_SECONDS)
        try:
            await wait([(self._move.old, [self.is_current])], self._credentials, wait_options=wait_options)
        except NotReady as error:
            warn(
                self._wait_options.report,
                f"{label(self._move.old)}: reboots before etcd has its new peer URL, so it cannot catch up by itself if"
                f" it misses 5,000 writes: {error.seen} (docs/how-to/nodes.md#if-a-moved-member-stays-out-of-etcd)",
            )

    async def _update(self, client_pool: ClientPool, _: Addressable) -> Unmet | None:
        member = await self._find_outdated_member(client_pool)
        if member is None:
            return None
        require_own_member(self._move.old, member, self._credentials.roster)
        url = f"https://{format_host_port(self._move.new.address, _PEER_PORT)}"
        try:
            await etcd_direct.set_peer_urls(self._peers[0], self._etcd_context(), member.id, [*member.peer_urls, url])
        except TalosError as error:
            seen = f"etcd knows the member only at {self._move.old_address}, and {error.message}"
            return Unmet(seen, self._describe_repairs(member))
        return None

    async def _find_outdated_member(self, client_pool: ClientPool) -> EtcdMember | None:
        for member in await self._list_members(client_pool):
            hosts = {urlsplit(url).hostname for url in member.peer_urls}
            if self._move.old_address in hosts and self._move.new.address not in hosts:
                return member
        return None

    async def _list_members(self, client_pool: ClientPool) -> Sequence[EtcdMember]:
        """Query the peers until one answers, which then stays the first. Raises TalosError if none does."""
        errors = []
        for peer in list(self._peers):
            try:
                return await (await client_pool.client(peer)).etcd_members(local=True)
            except TalosError as error:
                errors.append(error)
                self._peers.rotate(-1)
        raise errors[0]

    def _etcd_context(self) -> ssl.SSLContext:
        encoded = parse_configuration(self._config).find("cluster", "etcd", "ca")
        ca = KeyPair(base64.b64decode(encoded["crt"]).decode(), base64.b64decode(encoded["key"]).decode())
        client = client_certificate(ca, "", "talos-stacks", lifetime=_CLOCK_TOLERANCE, backdated=_CLOCK_TOLERANCE)
        return tls.client_context(ca.crt.encode(), client.crt.encode(), client.key.encode())

    def _describe_repairs(self, member: EtcdMember) -> str:
        peer, new = self._peers[0].address, self._move.new.address
        return (
            f"run `up` from a host that reaches port {etcd_direct.PORT} of {peer}, which keeps the node's data. Or"
            f" erase its /var, including local volumes: run `talosctl -n {peer} etcd remove-member {member.id:x}`,"
            f" then `talosctl -n {new} reset --graceful=false --reboot --system-labels-to-wipe EPHEMERAL`, and then"
            f" `up` (docs/how-to/nodes.md#if-a-moved-member-stays-out-of-etcd)"
        )


_SECONDS_FOR_ETCD = UPDATE_SECONDS + 10
"""The part of a trial in which etcd learns the new address, and the config is staged."""


class NodeMove:
    """The steps of one move. Each can be repeated. They raise OperationError and NotReady."""

    def __init__(
        self,
        topology: Topology,
        move: Move,
        config: str,
        peers: Sequence[NodeRef],
        credentials: Credentials,
        wait_options: WaitOptions,
    ) -> None:
        """``config`` is the one to boot. ``peers`` are the other control planes, at their current addresses."""
        self._topology, self._move, self._config, self._peers = topology, move, config, peers
        self._credentials, self._wait_options, self._report = credentials, wait_options, wait_options.report
        self._peer_url = None
        if move.node.is_controlplane and peers:
            self._peer_url = PeerUrl(move, config, peers, credentials, wait_options)
        self.prior = PriorState()
        """The node's state before `take_down`."""

    def has_arrived(self, location: Location) -> bool:
        if location.machine != self._move.new or trial_end(location.configs["v1alpha1"]):
            return False
        return is_same_except_for_rules(location.active, parse_configuration(self._config, location.version))

    def has_stored_config(self, location: Location) -> bool:
        return is_same_except_for_rules(location.stored, parse_configuration(self._config, location.version))

    async def take_down(self, location: Location, is_running: PowerProbe | None = None) -> None:
        """Reboot the node into its new config. With ``is_running``, shut it down, for its platform to start it."""
        move, task = self._move, self._task_at(location.machine)
        is_at_old = location.machine == move.old
        if is_at_old and not has_static_address(parse_configuration(self._config), move.new.address):
            raise OperationError(
                f"{label(move.old)}: its config does not set its address, so it cannot move itself; give it"
                f" {move.new.address} in your DHCP server, reboot it, and run `up` again ({DHCP_MANUAL})"
            )
        is_tried = is_at_old and bool(self._topology.rollout.try_timeout)
        self._report(progress.step(location.machine, f"drain, move to {move.new.address} and reboot"))
        async with operation_context(task.timeout, self._credentials, self._report) as context:
            outage = NodeOutage(task, *context)
            here, there = (NodeReboot(at, outage.node, *context) for at in (task, self._task_at(move.new)))
            await here.call_until_accepted(lambda client: client.apply(self._config, mode=ApplyMode.AUTO, dry_run=True))

            async def switch() -> None:
                outdated = await self._outdated_peer_url() if is_at_old else None
                if is_tried:
                    await outage.hand_off_vip()
                    needs_lease = outage.prior.was_serving and bool(self._peers)
                    await self._try_address(location, outdated, needs_lease=needs_lease)
                elif outdated:
                    await self._advertise_and_stage(location, outdated)
                else:
                    await here.stage_config(self._config)

            async def restart() -> None:
                reachable = there if is_tried else here
                if is_running:
                    await reachable.shut_down(is_running)
                else:
                    await reachable.reboot(location.boot)
                    await there.wait_for_reboot(location.boot)

            await outage.take_down(Disruption.SHUTDOWN if is_running else Disruption.REBOOT, switch, restart)
        self.prior = outage.prior

    async def verify(self) -> None:
        """Wait until the node is healthy, and etcd and Kubernetes know it by its new address."""
        health = healthy_node(is_control_plane=self._move.node.is_controlplane)
        if self._peer_url:  # first, because the member may need it to become healthy
            health = (self._peer_url.is_current, *health)
        follows = Condition("etcd and Kubernetes to use the new address", self._find_old_address)
        await wait([(self._move.new, [*health, follows])], self._credentials, wait_options=self._wait_options)
        await self._wait_for_lease()

    async def replace_daemon_pods(self) -> None:
        """Replace the pods that have the old address."""
        task = self._task_at(self._move.new)
        async with operation_context(task.timeout, self._credentials, self._report) as context:
            await MachineNode(task, *context).replace_daemon_pods(self._move.old_address)

    async def _outdated_peer_url(self) -> PeerUrl | None:
        if self._peer_url and await self._peer_url.is_outdated():
            return self._peer_url
        return None

    async def _try_address(self, location: Location, outdated: PeerUrl | None, *, needs_lease: bool) -> None:
        """Try only the network of the new config: Talos rejects a trial of a setting that needs a reboot."""
        move, seconds = self._move, self._topology.rollout.try_timeout
        tried = with_network_of(location.active, parse_configuration(self._config, location.version))
        if needs_lease:
            seconds = max(seconds, math.ceil(config_trial.SETTLE + renewal_timeout(tried.text)))
        if outdated:
            tried = self._with_both_peer_urls(tried)
            seconds += _SECONDS_FOR_ETCD
        if not address_map.is_proxied(move.old_address):  # A proxy must not hide that this host loses its route.
            address_map.record_direct(move.new.address)

        async def gate(remaining: float) -> None:
            if needs_lease:
                await self._wait_for_lease(max(remaining - _SECONDS_FOR_ETCD, 1) if outdated else remaining)
            if outdated:
                await outdated.wait_before_reboot()

        trial = AddressTrial(move, tried.text, self._config, seconds, self._credentials, self._wait_options)
        lasting = left_after_revert(location.active.text, tried.text, tried.release[1])
        await self._run_trial(trial, gate, lasting)

    async def _advertise_and_stage(self, location: Location, outdated: PeerUrl) -> None:
        """Leave the node's network as it is. Try mode removes the second address if the update is interrupted."""
        tried = self._with_both_peer_urls(location.active).text
        seconds = math.ceil(config_trial.SETTLE + _SECONDS_FOR_ETCD)
        trial = StagingTrial(self._move, tried, self._config, seconds, self._credentials, self._wait_options)
        await self._run_trial(trial, lambda _: outdated.wait_before_reboot())

    def _with_both_peer_urls(self, config: Configuration) -> Configuration:
        """With both, the others find the member after its reboot as well as after a revert."""
        return with_etcd_at(config, (self._move.old_address, self._move.new.address))

    async def _run_trial(self, trial: StagingTrial, gate: config_trial.Gate, lasting: Sequence[str] = ()) -> None:
        move = self._move
        try:
            if not await trial.run(gate, lasting=lasting):
                raise config_trial.TrialError("Talos accepts this change only with a reboot, so it cannot be tried")
        except config_trial.TrialError as error:
            raise OperationError(
                f"{label(move.old)}: the move to {move.new.address} was not kept: {error}. Correct the address, the"
                f" gateway or your route to it, and run `up` again ({FAILED_MANUAL})"
            ) from None

    async def _wait_for_lease(self, seconds: float | None = None) -> None:
        control_planes = self._task_at(self._move.new).control_planes
        async with self._wait_options.client_pool(self._credentials) as client_pool:
            await LeaseReader(control_planes, client_pool, self._wait_options).wait_for_renewal(self._move.new, seconds)

    async def _find_old_address(self, client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        old, client = self._move.old_address, await client_pool.client(machine)
        if any(address.startswith(f"{old}/") for _, address in await read_addresses(client)):
            warn(
                self._report,
                f"{label(machine)}: also still has {old}, which the kubelet may go on using; remove it from"
                " the patch, the `ip=` kernel argument or the cloud-init data that sets it, and reboot the node",
            )
            return None
        if self._move.node.is_controlplane:
            urls = [url for member in await client.etcd_members() for url in member.peer_urls]
            if any(urlsplit(url).hostname == old for url in urls):
                hint = f"see `talosctl -n {machine.address} logs controller-runtime`"
                return Unmet(f"etcd still has a peer URL with {old}", hint)
        node = await MachineNode(self._task_at(self._move.new), client_pool, self._wait_options).read()
        if node and old in node.addresses:
            if alarms := await active_alarms(client_pool, self._task_at(self._move.new).control_planes):
                seen = f"its Node still has {old}, because etcd has a {alarms[0].kind} alarm"
                return Unmet(seen, "run `talos-stacks etcd status` for the repair, and then `up` again")
            return Unmet(f"its Node still has {old}", f"see `talosctl -n {machine.address} logs kubelet`")
        return None

    def _task_at(self, machine: NodeRef) -> Outage:
        node = self._move.node
        control_planes = [*self._peers, machine] if node.is_controlplane else self._peers
        return replace(Outage(**outage_fields(self._topology, node, control_planes)), machine=machine)
