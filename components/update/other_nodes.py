"""Keep a rotation from cutting off the Nodes that the stack does not list, such as an autoscaler's."""

from collections.abc import Sequence
from dataclasses import replace

import pulumi

from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machineconfig.checks.waivers import UNLISTED_NODES, is_waived
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.resource import KINDS, TOKEN
from talos_stacks.topology import Topology
lazy from talos_stacks.clients.kubernetes import nodes
lazy from talos_stacks.lifecycle.node.kubernetes_node import query_api

from ..inputs.plan import validation_error
from .observe import is_part_of_update

_EFFECTS = {
    "talos": "their Talos API can no longer be reached",
    "kubernetes": "their kubelets lose the API server, and their pods are evicted",
    TOKEN: "they keep running, but no machine can join with their config anymore",
}
"""Workers do not have the etcd CA."""
_MANUAL = "docs/how-to/own-machines.md#nodes-that-the-stack-does-not-list"


async def check_unlisted_nodes(topology: Topology, state: DeployedState) -> None:
    """Raise ``pulumi.RunError`` if a rotation that has not begun could cut off a ready Node, or else warn.

    Once the state has the new secret, there is no way back, and the rotation must be able to finish.
    """
    pending = PendingChanges(topology, state)
    kinds = [kind for kind in pending.rotations if kind in _EFFECTS]
    if not (kinds and state.kubeconfig and is_part_of_update()):
        return
    unlisted = await _read_unlisted(topology, state)
    if not isinstance(unlisted, Unknown) and not unlisted:
        return
    may_be_ready = isinstance(unlisted, Unknown) or any(node.ready for node in unlisted)
    errors, warnings = [], []
    for kind in kinds:
        finding = _describe(kind, unlisted)
        if may_be_ready and kind != TOKEN and kind in pending.new_rotations and not is_waived(topology, finding):
            errors.append(finding)
        else:
            hint = f"replace their machines after this update ({_MANUAL})"
            warnings.append(replace(finding, hint=hint, check=""))
    if errors:
        raise validation_error(errors)
    for warning in warnings:
        pulumi.log.warn(str(warning))


async def _read_unlisted(topology: Topology, state: DeployedState) -> Sequence[nodes.Node] | Unknown:
    servers = [NodeRef(name, node.address) for name, node in state.nodes.items() if node.is_controlplane]
    listed = await query_api(servers, admin_candidates(state)[0], COMMAND_PROBE, nodes.nodes)
    if isinstance(listed, Unknown):
        return listed
    # After a failed update, the Node of a new or a retiring node can exist without a config in the state.
    addresses = {node.name: str(node.address) for node in (*topology.nodes, *topology.retiring)}
    return nodes.unmatched({**addresses, **state.addresses}, list(listed))


def _describe(kind: str, unlisted: Sequence[nodes.Node] | Unknown) -> Finding:
    message = f"Nodes outside the stack do not get the new {KINDS[kind]}, so {_EFFECTS[kind]}"
    if isinstance(unlisted, Unknown):
        message += f", and the list of Nodes cannot be read: {unlisted.seen}"
        fix = "repair the Kubernetes API first"
    else:
        message += f": {join_names(node.name for node in unlisted)}"
        fix = "move their pods and remove these Nodes first"
    hint = f"{fix}, or waive this for one update; a rotation cannot be undone ({_MANUAL})"
    return replace(Finding.at(("secrets", "rotations", kind), NOTHING, message, hint), check=UNLISTED_NODES)
