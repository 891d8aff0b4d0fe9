"""Reject the reboots that the quorum check would stop, and that the change rules cannot see."""

from collections.abc import Collection, Mapping

import pulumi

from talos_stacks.lifecycle.rollout.changes import compare_configs
from talos_stacks.lifecycle.updates.pending import PendingChanges, deployed_node, desired_node

from ..changes.two_members import check_reboots, rebootable_members
from ..inputs.plan import validation_error
from .checks import CheckedChange


async def check_config_reboots(change: CheckedChange, configs: Mapping[str, pulumi.Output[str]]) -> None:
    """Raise ``pulumi.RunError``. A change rule cannot do this, because its configs have placeholders for secrets."""
    topology, state = change.plan.topology, change.deployed
    if PendingChanges(topology, state).rotations:  # The configs are known only once the rotation has run.
        return
    nodes = rebootable_members(topology, state)
    texts = {node.name: await configs[node.name].future() or "" for node in nodes}
    pending = PendingChanges(topology, state, lambda node: texts[node.name])
    rebooting = []
    for node in nodes:
        difference = compare_configs(node.name, deployed_node(state, node.name), desired_node(pending, node), topology)
        if difference and difference.reboots:
            rebooting.append(node.name)
    _reject(change, rebooting, "the new machine config")


def check_machine_reboots(change: CheckedChange, growing: Collection[str], powered_off: Collection[str]) -> None:
    """Raise ``pulumi.RunError``. Only the provider knows which VMs it powers off, and tells that during a preview."""
    _reject(change, {*growing, *powered_off}, "a VM change")


def _reject(change: CheckedChange, rebooting: Collection[str], cause: str) -> None:
    """A replacement and a move include the node's other changes."""
    names = set(rebooting) - change.replaced - {move.node.name for move in change.moves}
    if errors := list(check_reboots(change.plan.topology, change.deployed, names, cause)):
        raise validation_error(errors)
