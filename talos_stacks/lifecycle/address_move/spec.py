"""The moves that a stack file asks for."""

from collections.abc import Mapping
from dataclasses import dataclass

from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

MANUAL = "docs/how-to/nodes.md#change-a-nodes-address"
DHCP_MANUAL = "docs/how-to/nodes.md#move-a-node-that-uses-dhcp"
FAILED_MANUAL = "docs/how-to/nodes.md#if-a-move-fails"


@dataclass(frozen=True)
class Move:
    """A node of the stack file, and the different address that the state has for it."""

    node: Node
    old_address: str

    @property
    def old(self) -> NodeRef:
        """The node at its old address."""
        return NodeRef(self.node.name, self.old_address)

    @property
    def new(self) -> NodeRef:
        """The node at its new address."""
        return NodeRef.of(self.node)


def find_moves(topology: Topology, addresses: Mapping[str, str]) -> list[Move]:
    """Return the moves in rollout order. ``addresses`` has the address of each node in the state."""
    nodes = {node.name: node for node in topology.nodes if addresses.get(node.name) not in (None, str(node.address))}
    if not nodes:
        return []
    return [Move(nodes[name], addresses[name]) for name in RolloutOrder.of(topology).positions if name in nodes]


def pending_moves(topology: Topology, state: DeployedState) -> list[Move]:
    """Return the nodes that the topology gives another address. Before the bootstrap, that is another machine."""
    addresses = {name: address for name, address in state.addresses.items() if name not in state.new_machines}
    return find_moves(topology, addresses) if state.is_bootstrapped else []
