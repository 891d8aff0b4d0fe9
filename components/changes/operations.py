"""List the operations of an update, which are the changes that take more than one Pulumi resource."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_replacement_requested, replace_targets
from talos_stacks.lifecycle.node_removal.spec import MACHINE_URN
from talos_stacks.state import StateIndex
from talos_stacks.state.properties import KINDS
from talos_stacks.topology.platforms import PLATFORMS

from .change import StackChange
from .irreversible_steps import is_migrating

_UPGRADE_TYPES = (tokens.RELEASE, tokens.CONFIGURATION_APPLY)
_NODE_TYPES = (tokens.MEMBERSHIP, *_UPGRADE_TYPES)


@dataclass(frozen=True)
class Operation:
    """A change that an update must either make completely or leave alone."""

    description: str
    urns: Sequence[str] = ()
    """The resources that make the change. Without any, it affects the whole cluster and cannot be left alone."""
    needs: Sequence[str] = ()
    """The other resources that may have to change with them."""


@dataclass(frozen=True)
class ClusterUrns:
    """The URNs of a cluster's resources, including those that are yet to be created."""

    cluster: str
    state: StateIndex
    platform_kind: str

    def in_bring_up(self, name: str, *types: str) -> list[str]:
        """Return the children of ``BringUp`` that have this name and one of these types."""
        return [child_urn(self.cluster, name, tokens.BRING_UP, token) for token in types]

    def of_node(self, name: str) -> list[str]:
        """Return the resources of a node and of its machine."""
        urns = self.in_bring_up(name, *_NODE_TYPES)
        if provider := PLATFORMS[self.platform_kind].provider:
            parents = [f"talos-stacks:{self.platform_kind}:{kind}" for kind in ("Platform", "Node")]
            urns.append(child_urn(self.cluster, name, *parents, provider.machine_type))
        elif (member := self.state.recorded(tokens.MEMBERSHIP).get(name)) and (own := member.input(MACHINE_URN)):
            urns.append(own)
        return urns + [item.urn for item in self.state if item.is_part_of_node(name)]


def child_urn(ancestor: str, name: str, *types: str) -> str:
    """Return the URN of a resource. ``types`` has those of its parents below the ancestor, and then its own."""
    prefix = "::".join(ancestor.split("::")[:3])
    return f"{'$'.join([prefix, *types])}::{name}"


def pending_operations(change: StackChange, urns: ClusterUrns, replaced: Collection[str]) -> list[Operation]:
    """Return the operations of a whole update. ``replaced`` has the nodes that it erases and joins again."""
    migration = change.topology.migration
    if migration and any(is_migrating(change, node) for node in migration.now):
        return [Operation("the migration from kubeadm")]
    if not change.state.is_bootstrapped:
        return [Operation("the first update of the cluster")]
    return [*_cluster_operations(change), *_membership_changes(change, urns, replaced), *_upgrades(change, urns)]


def _cluster_operations(change: StackChange) -> Iterator[Operation]:
    for kind in change.pending.rotations:
        yield Operation(f"the rotation of the {KINDS[kind]}")
    if change.pending.contract:
        yield Operation("the change of the contract")
    for move in change.pending.moves:
        yield Operation(f"the move of {move.node.name}")


def _membership_changes(change: StackChange, urns: ClusterUrns, replaced: Collection[str]) -> Iterator[Operation]:
    """An erasure needs all resources, because Pulumi keeps whatever a skipped resource depends on."""
    state = change.state
    everything = [item.urn for item in urns.state]
    deployed = {*state.memberships, *state.nodes, *state.machines}
    of_nodes = {urn for name in deployed for urn in urns.of_node(name)}
    shared = [urn for urn in everything if urn not in of_nodes]
    for node in change.topology.nodes:
        if node.name in replaced:
            yield Operation(f"the replacement of {node.name}", urns.of_node(node.name), needs=everything)
        elif node.name not in state.nodes:
            yield Operation(f"the addition of {node.name}", urns.of_node(node.name), needs=shared)
    for name in sorted(deployed - {node.name for node in change.topology.nodes}):
        yield Operation(f"the removal of {name}", urns.of_node(name), needs=everything)


def _upgrades(change: StackChange, urns: ClusterUrns) -> Iterator[Operation]:
    """A config names the versions too, so it belongs to both kinds of upgrade."""
    targets = replace_targets()
    releases = urns.state.recorded(tokens.RELEASE)
    kubernetes = []
    for _, node in change.existing_nodes:
        if node.hold:
            continue
        own = urns.in_bring_up(node.name, *_UPGRADE_TYPES)
        if change.pending.talos_upgrade(node):
            yield Operation(f"the Talos upgrade of {node.name}", own)
        elif node.name in releases and is_replacement_requested(releases[node.name], targets):
            yield Operation(f"the replacement of the Release of {node.name}", own)
        if any(image.changes_tag for image in change.pending.kubernetes_changes(node)):
            kubernetes += urns.in_bring_up(node.name, tokens.CONFIGURATION_APPLY)
    if kubernetes:
        yield Operation("the Kubernetes upgrade", [*urns.in_bring_up("kubernetes", tokens.KUBERNETES), *kubernetes])
