"""What differs between the deployed cluster and the stack file, and the plan for it. Makes no calls."""

from collections.abc import Callable, Iterable, Mapping, Set
from dataclasses import dataclass, field, replace
from functools import cached_property

from talos_stacks.lifecycle.address_move.spec import Move, pending_moves
from talos_stacks.lifecycle.rollout.changes import ImageChange, NodeState, TalosUpgrade, compare_cluster, image_changes
from talos_stacks.lifecycle.rollout.plan import RolloutPlan, UpdateFacts, plan_rollout
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.machineconfig.schematic import installed_release, installed_schematic
from talos_stacks.machinery.releases.versions import Contract, ImageRef, image_version, read_contract
from talos_stacks.state.deployed import DeployedState, InstalledTalos
from talos_stacks.state.differences import ClusterDifference
from talos_stacks.state.resource import KINDS
from talos_stacks.topology import Node, Topology


@dataclass(frozen=True)
class ContractChange:
    """The contract in the state, and the different one in the stack file."""

    old: Contract
    new: Contract

    @property
    def is_raise(self) -> bool:
        """False for a lower contract, which can only undo an unfinished raise."""
        return self.old < self.new


@dataclass(frozen=True)
class PendingChanges:
    """The moves, upgrades, rotations and contract change that the stack file asks for and the state does not have.

    The change rules, the gates, the rollout plan and ``status`` all read them here. A held node has pending changes
    like any other. What the state does not know is no change.
    """

    topology: Topology
    state: DeployedState = field(repr=False)
    config_of: Callable[[Node], str] = field(default=lambda _: "", repr=False)
    """Returns a node's desired config, which may have placeholders for secrets, or "" if it is unknown.

    Rendering is slow, so only the methods about Kubernetes call this.
    """
    assigns_addresses: bool = False
    """Whether the platform chooses the addresses, so that those in the stack file mean nothing."""

    @cached_property
    def moves(self) -> list[Move]:
        """The nodes that get another address, in rollout order."""
        if self.assigns_addresses:
            return []
        return pending_moves(self.topology, self.state)

    @property
    def rotations(self) -> list[str]:
        """The keys of ``secrets.rotations`` whose new secret has not reached all nodes. A lower counter is an error."""
        requested = self.topology.secrets.rotations
        return [kind for kind in KINDS if getattr(requested, kind) > self.state.completed_rotations.get(kind, 0)]

    @property
    def new_rotations(self) -> list[str]:
        """The keys of ``secrets.rotations`` whose new secret is not in the state yet, and can still be lowered."""
        requested = self.topology.secrets.rotations
        return [kind for kind in KINDS if getattr(requested, kind) > self.state.started_rotations.get(kind, 0)]

    @property
    def contract(self) -> ContractChange | None:
        """The change of the contract, in either direction."""
        old = read_contract(self.state.contract)
        if old is None or old == self.topology.versions.contract:
            return None
        return ContractChange(old, self.topology.versions.contract)

    @property
    def raises_contract(self) -> bool:
        return self.contract is not None and self.contract.is_raise

    def desired_talos(self, node: Node) -> InstalledTalos | None:
        """Return what a node is to run, or None if a patch sets its installer, so that it is never upgraded."""
        topology = self.topology
        if not topology.installs(node):
            return None
        return InstalledTalos(installed_release(topology, node), installed_schematic(topology.image_of(node)))

    def talos_upgrade(self, node: Node, running: InstalledTalos | None = None) -> TalosUpgrade | None:
        """Return a node's upgrade. ``running`` is what the machine reports, and takes the place of the state."""
        return TalosUpgrade.between(running or self.state.releases.get(node.name), self.desired_talos(node))

    def desired_kubernetes(self, node: Node) -> dict[str, str]:
        """Return the image that each Kubernetes component is to have on a node.

        A config can be unknown in a preview, for example before a rotation. No patch is then assumed to pin an image.
        """
        if config := self.config_of(node):
            return kubernetes_images(config)
        version = self.topology.versions.kubernetes
        images = dict(self.state.kubernetes_images_of(node.name))
        for component, image in images.items():
            if image_version(image) != version:
                images[component] = f"{ImageRef.parse(image).repository}:{version}"
        return images

    def kubernetes_changes(self, node: Node, running: Mapping[str, str] | None = None) -> list[ImageChange]:
        """Return a node's new images. ``running`` is what the machine reports, and takes the place of the state."""
        if running is None:
            running = self.state.kubernetes_images_of(node.name)
        return image_changes(running, self.desired_kubernetes(node))

    def outdated_kubernetes(self, node: Node) -> list[str]:
        """Return the tags of a node's components that change to the version in the stack file."""
        version = self.topology.versions.kubernetes
        running = self.state.kubernetes_images_of(node.name)
        if all(image_version(image) in (None, version) for image in running.values()):
            return []  # the usual case, which needs no rendering
        tags = []
        for change in self.kubernetes_changes(node):
            if image_version(change.new) == version and image_version(change.old) not in (None, version):
                tags.append(ImageRef.parse(change.old).tag)
        return list(dict.fromkeys(tags))

    def updates_kubernetes_resource(self, node: Node) -> bool:
        """Return whether Pulumi updates the Kubernetes resource for a node, as it does for an added component too."""
        running = self.state.kubernetes_images_of(node.name)
        if node.hold or not running:
            return False
        return bool(self.kubernetes_changes(node)) or running.keys() != self.desired_kubernetes(node).keys()


def plan_changes(pending: PendingChanges, facts: UpdateFacts, *, only: Node | None = None) -> RolloutPlan:
    """Return the plan of an update, or ``only`` that of one node."""
    return plan_rollout(compare_nodes(pending, facts.replaced, only=only), facts)


def compare_nodes(pending: PendingChanges, replaced: Set[str], *, only: Node | None = None) -> ClusterDifference:
    """Return the changes that all nodes need, or ``only`` one. ``replaced`` names those that leave and join again."""
    topology = pending.topology
    nodes = [only] if only else topology.nodes
    deployed = _staying_nodes(pending, nodes)
    if only is None:
        deployed |= _leaving_nodes(pending, replaced)
    return compare_cluster(deployed, {node.name: desired_node(pending, node) for node in nodes}, topology)


def deployed_node(state: DeployedState, name: str) -> NodeState:
    return NodeState(
        address=state.locations.get(name, ""),
        talos=state.releases.get(name),
        kubernetes=state.kubernetes_images_of(name),
        config=state.configurations.get(name, ""),
        has_data=name not in state.reset_nodes and name not in state.replaced_nodes,
        unbooted=state.ahead.unbooted.get(name),
    )


def desired_node(pending: PendingChanges, node: Node) -> NodeState:
    return NodeState(
        address=str(node.address),
        talos=pending.desired_talos(node),
        kubernetes=pending.desired_kubernetes(node),
        config=pending.config_of(node),
    )


def _staying_nodes(pending: PendingChanges, nodes: Iterable[Node]) -> dict[str, NodeState]:
    moving = {move.node.name for move in pending.moves}
    staying = {}
    for node in nodes:
        if node.name not in pending.state.nodes:
            continue
        old = deployed_node(pending.state, node.name)
        if node.name not in moving:
            old = replace(old, address=str(node.address))
        staying[node.name] = old
    return staying


def _leaving_nodes(pending: PendingChanges, replaced: Set[str]) -> dict[str, NodeState]:
    """Return the nodes that are removed. Deleting a Membership does that, and a failed update may leave only that."""
    state = pending.state
    kept = {node.name for node in pending.topology.nodes} - replaced
    leaving = {name: deployed_node(state, name) for name in state.memberships - kept}
    migration = pending.topology.migration
    for node in migration.now if migration else ():
        if node.replaces and node.replaces not in state.removed_kubeadm_nodes:
            leaving[node.replaces] = NodeState(has_data=False, is_kubeadm=True)
    return leaving
