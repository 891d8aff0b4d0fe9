"""The gates for changes that precede the rollout, while the nodes may not be at the addresses in the topology."""

from collections.abc import Collection, Mapping

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
from talos_stacks.lifecycle.node.node_gates import NodeGates
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from .context import RolloutContext, log_progress
from .dead_member import remove_dead_member
from .gates import Gates
from .registry import NodeRegistry


class LocatedNodes:
    """The nodes that are in the cluster now. ``configs`` has their desired configs, as far as a change needs them."""

    def __init__(
        self,
        topology: Topology,
        state: DeployedState,
        configs: Mapping[str, str],
        credentials: Credentials,
        replaced: Collection[str],
    ) -> None:
        """``replaced`` names the nodes that the update removes and joins again. No gate waits for them."""
        self._replaced = replaced
        self._soaked_roles: set[str] = set()
        self._node_gates: NodeGates | None = None  # the same for all changes, to see a workload that fails late
        self._topology, self._state, self._configs = topology, state, configs
        self._credentials = credentials
        self._wait_options = WaitOptions(timeout=topology.rollout.timeout, report=log_progress)
        self._addresses = dict(state.addresses)
        """The address at which each node was last seen."""

    def _gates(self) -> Gates:
        """Return gates for the nodes that are in the cluster now, at their current addresses."""
        topology = self._topology
        absent = {*self._replaced, *(node.name for node in topology.held)}
        known = [self._located(node) for node in (*topology.nodes, *topology.retiring) if node.name in self._addresses]
        nodes = tuple(node for node in known if not node.retire and node.name not in absent)
        exempt = [node for node in known if node.is_controlplane and node not in nodes]
        current = topology.model_copy(update={"nodes": nodes, "bootstrap_node": None})
        configs = {name: pulumi.Output.from_input(config) for name, config in self._configs.items()}
        context = RolloutContext(
            current,
            (*current.controlplanes, *exempt),
            self._get_credentials,
            self._wait_options,
            self._state,
            NodeRegistry(configs=configs),
        )
        held = [node.name for node in topology.held]
        probe = HealthProbe(
            current, exempt, self._get_credentials, self._wait_options, held=held, gates=self._node_gates
        )
        return Gates(context, probe)

    def _located(self, node: Node) -> Node:
        return node.at_address(self._addresses[node.name])

    async def _get_credentials(self) -> Credentials:
        return self._credentials

    async def _clear_obstacles(self, changing: Collection[str]) -> None:
        """Remove dead retiring nodes and leftover cordons, as any update does first. A drain would wait for them."""
        topology, addresses = self._topology, self._addresses
        nodes = tuple(self._located(node) for node in topology.nodes if node.name in addresses)
        for node in topology.retiring:
            if node.name in addresses:
                await remove_dead_member(topology.model_copy(update={"nodes": nodes}), node, self._credentials)
        if staying := {str(node.address) for node in nodes if node.name not in changing and not node.hold}:
            await remove_leftover_cordons(
                staying, self._control_planes, self._credentials, log_progress, Occasion.BEFORE_UPDATE
            )

    @property
    def _control_planes(self) -> list[NodeRef]:
        names = sorted(name for name, node in self._state.nodes.items() if node.is_controlplane)
        kept = {node.name for node in self._topology.nodes}
        return [NodeRef(name, self._addresses[name], retire=name not in kept) for name in names]
