"""Move one node: drain it, try the new address, reboot it into its new config, and verify that the cluster follows.

Talos renews its certificates by itself. But etcd binds its addresses only when it starts, and pods on the host network
keep the node's old IP, so the node must reboot. The other etcd members learn its new address before that.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from talos_stacks.clients.talos import ApplyMode, Credentials, address_map
from talos_stacks.clients.talos.hardware import read_addresses
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.locate import Location
from talos_stacks.lifecycle.address_move.peer_url import UPDATE_SECONDS, PeerUrl
from talos_stacks.lifecycle.address_move.spec import MANUAL, Move
from talos_stacks.lifecycle.address_move.trial import AddressTrial, StagingTrial
from talos_stacks.lifecycle.health.conditions import Condition, Unmet, healthy_node
from talos_stacks.lifecycle.health.etcd_alarms import active_alarms
from talos_stacks.lifecycle.health.lease import renewal_timeout
from talos_stacks.lifecycle.health.polling import WaitOptions, label, wait, warn
from talos_stacks.lifecycle.health.try_mode import trial_end
from talos_stacks.lifecycle.node import config_trial
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, operation_context
from talos_stacks.lifecycle.node.lease_reader import LeaseReader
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
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.topology import Topology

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
        """Return whether the node has booted its new config."""
        if location.machine != self._move.new or trial_end(location.configs["v1alpha1"]):
            return False
        return is_same_except_for_rules(location.active, parse_configuration(self._config, location.version))

    def has_stored_config(self, location: Location) -> bool:
        """Return whether the node's next boot has its new config."""
        return is_same_except_for_rules(location.stored, parse_configuration(self._config, location.version))

    async def take_down(self, location: Location, is_running: PowerProbe | None = None) -> None:
        """Reboot the node into its new config. With ``is_running``, shut it down, for its platform to start it."""
        move, task = self._move, self._task_at(location.machine)
        is_at_old = location.machine == move.old
        if is_at_old and not has_static_address(parse_configuration(self._config), move.new.address):
            raise OperationError(
                f"{label(move.old)}: its config does not set its address, so it cannot move itself; give it"
                f" {move.new.address} in your DHCP server, reboot it, and run `up` again ({MANUAL}#dhcp)"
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
                f" gateway or your route to it, and run `up` again ({MANUAL}#if-a-move-fails)"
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
                f"{label(machine)}: also still has {old}, which etcd and the kubelet may go on using; remove it from"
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
