"""List the operations of an update, those that cannot be undone, and those that ignore its time limit."""

import os
import time
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

import pulumi

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import invocations, is_replacement_requested, replace_targets
from talos_stacks.lifecycle.node_removal.spec import MACHINE_URN
from talos_stacks.lifecycle.rollout.order import STOP_AFTER, Deadline
from talos_stacks.machinery.encryption import provider_names
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.state.resource import KINDS
from talos_stacks.topology import Node
from talos_stacks.topology.platforms import PLATFORMS

from ..runtime.messages import as_run_error
from ..runtime.registry import current_program
from .change import StackChange
from .talos_version import untested_upgrades

MIGRATION = "migration"
TALOS_UPGRADE = "Talos upgrade"
KUBERNETES_UPGRADE = "Kubernetes upgrade"
UNTESTED_UPGRADE = "change to an untested version"
_UPGRADE_TYPES = (tokens.RELEASE, tokens.CONFIGURATION_APPLY)
_NODE_TYPES = (tokens.MEMBERSHIP, *_UPGRADE_TYPES)


def irreversible_steps(change: StackChange, replaced: Collection[str]) -> list[str]:
    """Return the steps that only an etcd snapshot can undo. ``replaced`` has the nodes that are erased and rejoin."""
    migration, state = change.topology.migration, change.state
    steps = []
    if migration and any(_is_migrating(change, node) for node in migration.now):
        steps.append(MIGRATION)
    if state.is_bootstrapped:
        steps += _cluster_steps(change)
        for applied, node in change.existing_nodes:
            # A node that was already reset has no data to lose.
            if node.is_controlplane and not node.hold and node.name in state.joined & state.configured:
                steps += [f"replacement of {node.name}"] if node.name in replaced else []
                steps += _control_plane_steps(change, applied, node)
    return list(dict.fromkeys(steps))


def _is_migrating(change: StackChange, node: Node) -> bool:
    """Return whether a node has yet to join, or the kubeadm node that it replaces has yet to leave."""
    if node.name not in change.state.joined:
        return True
    return bool(node.replaces) and node.replaces not in change.state.removed_kubeadm_nodes


def _cluster_steps(change: StackChange) -> Iterator[str]:
    topology, state = change.topology, change.state
    for kind in change.pending.rotations:
        yield f"rotation of the {KINDS[kind]}"
    if change.pending.raises_contract:
        yield "contract raise"
    if untested_upgrades(change):
        yield UNTESTED_UPGRADE
    yield from (f"move of {move.node.name}" for move in change.pending.moves if move.node.is_controlplane)
    for node in topology.retiring:
        if node.is_controlplane and node.name in state.memberships:
            yield f"removal of {node.name}"


def _control_plane_steps(change: StackChange, applied: AppliedConfig, node: Node) -> Iterator[str]:
    if change.pending.talos_upgrade(node):
        yield TALOS_UPGRADE
    final = change.render(node)
    if final is None:
        return
    if any(image.changes_tag for image in change.pending.kubernetes_changes(node)):
        yield KUBERNETES_UPGRADE
    configs = (applied.configuration, final.configuration)
    old, new = (ImageRef.parse(config.find("cluster", "etcd", "image") or "") for config in configs)
    if (old.tag, old.digest) != (new.tag, new.digest):
        yield "change of the etcd version"
    if provider_names(applied.configuration) != provider_names(final.configuration):
        yield "change of the encryption at rest"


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
    if migration and any(_is_migrating(change, node) for node in migration.now):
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


def read_deadline() -> Deadline | None:
    """Return a command's deadline, or count the user's variable from Pulumi's start. Raises ``pulumi.RunError``."""
    if moment := current_program().instructions.deadline:
        return Deadline(float(moment))
    duration = os.environ.get(STOP_AFTER)
    start = time.time()
    for command in invocations(pulumi.get_stack()):
        duration = command.environment.get(STOP_AFTER, duration)
        start = min(start, command.started or start)
    if not duration:
        return None
    with as_run_error(ValueError):
        return Deadline.after(duration, start=start, source=STOP_AFTER)


def effective_deadline(change: StackChange) -> Deadline | None:
    """Return the deadline of this update, or warn that it does not apply."""
    deadline = read_deadline()
    if deadline and (operation := _operation_without_pause(change)):
        pulumi.log.warn(f"this update ignores the time limit, because {operation} cannot pause safely")
        return None
    return deadline


def _operation_without_pause(change: StackChange) -> str:
    state = change.state
    if change.topology.migration:
        return "a migration from kubeadm"
    if not (state.is_bootstrapped and state.kubeconfig):
        return "the creation, import or recovery of a cluster"
    if change.pending.rotations:  # The stack's outputs get the new credentials only at the end.
        return "a rotation"
    if change.pending.moves:
        return "a change of addresses"
    names = {str(node.address): node.name for node in change.topology.nodes}
    if any(names.get(address, name) != name for name, address in state.addresses.items()):
        return "the renaming of a node"  # Its old Node is deleted only at the end.
    for applied, node in change.existing_nodes:
        final = change.render(node)
        if final and applied.configuration.endpoint not in ("", final.configuration.endpoint):
            return "a change of the endpoint"
    return ""
