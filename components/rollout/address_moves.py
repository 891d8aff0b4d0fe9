"""Move nodes to their new addresses, one at a time. Only then can an update rely on the stack file's addresses."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import ip_address

import pulumi

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.address_move.locate import Location, locate, require_vacant
from talos_stacks.lifecycle.address_move.run import NodeMove
from talos_stacks.lifecycle.address_move.spec import Move
from talos_stacks.lifecycle.health.lease import renewal_timeout
from talos_stacks.lifecycle.health.polling import warn
from talos_stacks.lifecycle.node.drain_preflight import require_drainable
from talos_stacks.lifecycle.node.lease_gate import LeaseReader
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import drain_guard_of
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.rollout.scheduler import NodeChange
from talos_stacks.machineconfig.firewall import RULE_KIND, RuleSet, with_sources
from talos_stacks.machineconfig.network_changes import has_static_address, with_endpoint, with_etcd_allowed_at
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from .context import log_progress
from .early_config import Amendment, admission, rules_source
from .located_nodes import LocatedNodes

MoveAction = Callable[[], Awaitable[None]]


@dataclass(frozen=True)
class MachineControl:
    """What a platform with VMs contributes to a move."""

    is_running: Callable[[str], Awaitable[bool | None]]
    """Returns whether the platform reports a node's machine as running, or None if that is unknown."""
    update: Callable[[Node, MoveAction], Awaitable[None]]
    """Updates a node's machine. If that powers it off, the step runs first."""
    gaining_disks: Collection[str] = ()
    """The nodes whose machines get a new or a larger disk in that update."""


class AddressMoves(LocatedNodes):
    """The moves of one update. ``configs`` has the desired config of each node."""

    def __init__(
        self,
        topology: Topology,
        state: DeployedState,
        configs: Mapping[str, str],
        credentials: Credentials,
        machines: MachineControl | None = None,
        replaced: Collection[str] = (),
    ) -> None:
        """``replaced`` names the nodes that the update removes and joins again. No move waits for them."""
        super().__init__(topology, state, configs, credentials, replaced)
        self._machines = machines

    async def run(self, moves: Sequence[Move]) -> None:
        """Find all the nodes, open the firewalls, and move each node. Raises OperationError."""
        try:
            for move in moves:
                await self._locate(move)
            if not any(map(self._has_started, moves)):
                await self._gates().hardware.check_all(self._located(moves[0].node), is_new=False)
                await self._check_drains(moves)
            await self._clear_obstacles({move.node.name for move in moves})
            await self._open_firewalls(moves)
            await self._allow_etcd_at_leases(moves)
            for move in await self._in_order(moves):
                await self._move(move, [other for other in moves if other != move and not self._has_started(other)])
            if self._node_gates:
                await self._node_gates.recovery.confirm()
        except (OperationError, NotReady, TalosError, KubernetesError, pulumi.RunError) as error:
            lines = [str(error)]
            if started := [move.node.name for move in moves if self._has_started(move)]:
                lines.append(f"keep the new address of {join_names(started)} to finish the move, or `up` moves it back")
            raise OperationError("\n".join(lines)) from None

    async def _check_drains(self, moves: Sequence[Move]) -> None:
        drained = [NodeRef.of(self._located(move.node)) for move in moves]
        guard = drain_guard_of(self._topology)
        await require_drainable(guard, drained, self._control_planes, self._credentials, log_progress)

    async def _in_order(self, moves: Sequence[Move]) -> list[Move]:
        """Put the started moves first. Within a role, unhealthy nodes precede the others, which would wait for them."""
        started = [move for move in moves if self._has_started(move)]
        pending = [move for move in moves if move not in started]
        if len(pending) > 1:
            unhealthy = await self._gates().probe.find_unhealthy([self._located(move.node) for move in pending])
            pending.sort(key=lambda move: (not move.node.is_controlplane, move.node.name not in unhealthy))
        return [*started, *pending]

    async def _move(self, move: Move, pending: Sequence[Move]) -> None:
        node = move.node
        peers = [peer for peer in self._control_planes if peer.name != node.name]
        config = self._config_for(move, pending)
        steps = NodeMove(self._topology, move, config, peers, self._credentials, self._wait_options)
        location = await self._locate(move)
        gates = self._gates()
        runner = gates.runner
        self._node_gates = await gates.probe.gates()

        async def take_down(operation: NodeOperation) -> None:
            await self._take_down(move, steps)
            await runner.follow(operation, node)
            operation.note_outage(steps.prior)
            operation.may_be_cordoned = True

        async def follow_up(_: NodeOperation) -> None:
            await steps.verify()
            if node.is_controlplane and (not peers or self._topology.endpoint.address == node.address):
                await self._redirect_workers(parse_configuration(config).endpoint)
            await steps.replace_daemon_pods()

        operation = NodeOperation(self._located(node), StepKind.MOVE, take_down, follow_up, has_restarted=True)
        operation.is_repair = self._has_started(move)
        operation.gains_disks = self._machines is not None and node.name in self._machines.gaining_disks
        if location and not steps.has_stored_config(location):
            operation.config = config
        operation.change = NodeChange(nodes=[node.name])
        if not operation.is_repair and node.role not in self._soaked_roles:
            operation.change = replace(operation.change, kind=StepKind.MOVE)
            self._soaked_roles.add(node.role)
        await runner.run(operation)
        log_progress(progress.activity(move.new, f"has moved from {move.old_address}"))

    async def _take_down(self, move: Move, steps: NodeMove) -> None:
        """Boot the node at its new address, unless an interrupted update has. A VM changes in the same outage."""
        name = move.node.name
        if machines := self._machines:

            async def shut_down() -> None:
                if location := await self._locate(move):
                    await steps.take_down(location, partial(machines.is_running, name))

            await machines.update(move.node, shut_down)
        location = await self._locate(move)
        if location is None:
            raise OperationError(f"{name}: cannot move, because its machine is off; start it, and run `up` again")
        if not steps.has_arrived(location):
            await steps.take_down(location)
            self._addresses[name] = move.new.address

    async def _locate(self, move: Move) -> Location | None:
        """Return None for a VM that is off, as it is after a move that was interrupted between shutdown and start."""
        name, rollout = move.node.name, self._topology.rollout
        if self._machines and await self._machines.is_running(name) is False:
            await require_vacant(move, self._credentials, self._wait_options)
            self._addresses[name] = move.new.address
            return None
        hostname = parse_configuration(self._configs[name]).hostname
        until_revert = replace(self._wait_options, timeout=rollout.timeout + rollout.try_timeout)
        location = await locate(move, hostname, self._credentials, until_revert)
        self._addresses[name] = location.machine.address
        return location

    async def _open_firewalls(self, moves: Sequence[Move]) -> None:
        """A node that has started to move needs nothing: its new config admits the new addresses."""
        started = {move.node.name for move in moves if self._has_started(move)}

        async def admit(name: str) -> None:
            source = rules_source(self._topology, self._state.nodes[name])
            if source and name not in started:
                amendment = admission([move.node for move in moves], self._configs[source])
                await self._amend(name, amendment)

        firewalled = [name for name, node in self._state.nodes.items() if node.configuration.of_kind(RULE_KIND)]
        await asyncio.gather(*map(admit, firewalled))

    async def _allow_etcd_at_leases(self, moves: Sequence[Move]) -> None:
        """A node with DHCP boots at its new address with its old config, which gives etcd only the old one."""
        for move in (move for move in moves if move.node.is_controlplane):
            name, address = move.node.name, move.new.address
            deployed = self._state.nodes[name].configuration
            extend = partial(with_etcd_allowed_at, address=address)
            if not has_static_address(deployed, move.old_address) and extend(deployed) != deployed:
                await self._amend(name, Amendment(f"the address {address} for etcd", extend, extend))

    def _config_for(self, move: Move, pending: Sequence[Move]) -> str:
        """Return the desired config, whose firewall still admits the nodes that have yet to move or to leave."""
        desired = self._configs[move.node.name]
        leaving = [address for name, address in self._addresses.items() if name not in self._configs]
        addresses = [ip_address(address) for address in (*leaving, *(other.old_address for other in pending))]
        if not addresses or not parse_shared(desired).of_kind(RULE_KIND):
            return desired
        before = RuleSet.of(self._state.nodes[move.node.name].configuration)
        return with_sources(parse_configuration(desired), before, addresses).text

    async def _redirect_workers(self, endpoint: str) -> None:
        """Give all workers the new endpoint at once. They are cut off until then, and could not be drained."""
        extend = partial(with_endpoint, endpoint=endpoint)

        async def redirect(name: str) -> None:
            applied = self._state.nodes[name]
            if applied.is_controlplane or applied.configuration.endpoint == endpoint:
                return
            if await self._amend(name, Amendment(f"the endpoint {endpoint}", extend, extend)):
                await leases.is_renewed_within(NodeRef(name, self._addresses[name]), 3 * renewal_timeout(applied.text))

        async with self._wait_options.client_pool(self._credentials) as client_pool:
            leases = LeaseReader(self._control_planes, client_pool, self._wait_options)
            await asyncio.gather(*map(redirect, self._state.nodes))

    async def _amend(self, name: str, amendment: Amendment) -> bool:
        """Amend a node's config, and return whether that worked. A dead node must not stop the move of another."""
        machine = NodeRef(name, self._addresses[name])
        if any(node.name == name for node in self._topology.held):
            return False
        if await amendment.apply_if_reachable(machine, self._credentials, self._wait_options):
            return True
        warn(log_progress, f"{name}: does not respond, so it lacks {amendment.description} until its config changes")
        return False

    def _has_started(self, move: Move) -> bool:
        return self._addresses[move.node.name] == move.new.address
