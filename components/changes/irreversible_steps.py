"""List the steps of an update that cannot be undone without an etcd snapshot."""

from collections.abc import Collection, Iterator

from talos_stacks.machinery.encryption import provider_names
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.state.properties import KINDS
from talos_stacks.topology import Node

from .change import StackChange
from .untested_versions import untested_upgrades

MIGRATION = "migration"
TALOS_UPGRADE = "Talos upgrade"
KUBERNETES_UPGRADE = "Kubernetes upgrade"
UNTESTED_UPGRADE = "change to an untested version"


def irreversible_steps(change: StackChange, replaced: Collection[str]) -> list[str]:
    """Return the name of each step. ``replaced`` has the nodes that the update erases and joins again."""
    migration, state = change.topology.migration, change.state
    steps = []
    if migration and any(is_migrating(change, node) for node in migration.now):
        steps.append(MIGRATION)
    if state.is_bootstrapped:
        steps += _cluster_steps(change)
        for applied, node in change.existing_nodes:
            # A node that was already reset has no data to lose.
            if node.is_controlplane and not node.hold and node.name in state.joined & state.configured:
                steps += [f"replacement of {node.name}"] if node.name in replaced else []
                steps += _control_plane_steps(change, applied, node)
    return list(dict.fromkeys(steps))


def is_migrating(change: StackChange, node: Node) -> bool:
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
