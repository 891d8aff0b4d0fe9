"""Reject an update whose steps would have to wait for a node or an etcd member that is missing.

The quorum check lets a member reboot if its etcd is already down, and a preview does not know whether it is. So a
reboot that may be a repair is left to that check. A change that an earlier update has begun cannot be taken back, so
it does not conflict with a rebuild.
"""

from collections.abc import Collection, Iterator, Sequence

import pulumi

from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.lifecycle.health.quorum import ACCEPT, ACCEPT_HINT
from talos_stacks.machinery.releases.versions import Version, image_version
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.resource import KINDS
from talos_stacks.topology import Node, Topology

from ..runtime.messages import node_list
from .change import StackChange

_PROBLEM = "etcd loses quorum when one of 2 members reboots"
_ADD_THIRD = f"add a third control plane first; {ACCEPT_HINT}"
_VOTERS_FOR_A_REBOOT = 3
"""With fewer etcd members, the quorum check lets none go down until the new control planes vote."""


def check_two_member_upgrades(change: StackChange) -> Iterator[Finding]:
    """Reject a Talos upgrade of one of two etcd members, unless the stack accepts that etcd stops.

    An upgrade waits until its node is ready, so it is never a repair.
    """
    topology = change.topology
    nodes = [node for node in rebootable_members(topology, change.state) if change.pending.talos_upgrade(node)]
    if nodes and not is_partial_update(pulumi.get_stack()):
        message = f"cannot be installed on {node_list(nodes)}, because {_PROBLEM}"
        hint = _describe_two_updates(topology, change.state) or _ADD_THIRD
        yield Finding.at(topology.place_of_talos(nodes[0]), str(topology.talos_of(nodes[0])), message, hint)


def check_two_member_moves(change: StackChange) -> Iterator[Finding]:
    """Reject new addresses for both of two etcd members, unless the stack accepts that etcd stops.

    A move comes before any node joins or leaves, so the members in the state count.
    """
    topology, state = change.topology, change.state
    members = [name for name in state.joined if state.nodes[name].is_controlplane]
    moves = [move for move in change.pending.moves if move.node.name in members]
    if len(members) != 2 or len(moves) != 2 or topology.rollout.accept_quorum_loss or state.begun.is_unfinished:
        return
    for move in moves:
        message = f"needs a reboot of {move.node.name}, but {_PROBLEM}"
        hint = f"add a third control plane in an earlier update; {ACCEPT_HINT}"
        yield Finding.at((*topology.place_of(move.node), "address"), move.new.address, message, hint)


def check_reboots(
    topology: Topology, state: DeployedState, names: Collection[str], cause: str, action: str = "reboot"
) -> Iterator[Finding]:
    """Reject the reboots of the named nodes, or another ``action`` that stops their etcd members.

    ``cause`` is what needs it, such as "the new machine config".
    """
    nodes = [node for node in rebootable_members(topology, state) if node.name in names]
    hint = _describe_two_updates(topology, state)
    if len(nodes) == 2 and not state.begun.is_unfinished:  # If the first reboot repairs etcd, the second one stops it.
        hint = _ADD_THIRD
    if nodes and hint and not is_partial_update(pulumi.get_stack()):
        problem = _PROBLEM if action == "reboot" else "etcd loses quorum when one of 2 members stops"
        yield Finding.at(("nodes",), NOTHING, f"{node_list(nodes)} must {action} for {cause}, but {problem}", hint)


def rebootable_members(topology: Topology, state: DeployedState) -> list[Node]:
    """Return the control planes that an update may reboot, but only if etcd then has two members and must not stop.

    A new control plane joins before any reboot, and a retiring one leaves after all of them.
    """
    count = len(topology.controlplanes) + len(_retiring(topology, state))
    if count != 2 or topology.migration or topology.rollout.accept_quorum_loss or not state.is_bootstrapped:
        return []
    running = state.joined & state.configured
    return [node for node in topology.controlplanes if node.name in running and not node.hold]


def _retiring(topology: Topology, state: DeployedState) -> Sequence[Node]:
    return [node for node in topology.retiring if node.is_controlplane and node.name in state.joined]


def _describe_two_updates(topology: Topology, state: DeployedState) -> str:
    """Return how to reboot a node while it is the only member, or "" if both members stay."""
    if retiring := _retiring(topology, state):
        return f"run `up` with only the retirement of {node_list(retiring)}, then make this change and run `up` again"
    new = [node for node in topology.controlplanes if node.name not in state.nodes]
    if new and state.kubeconfig:  # Until a first update has finished, the node may be a member already.
        names = node_list(new)
        return f"run `up` without {names}, then add {names} and run `up` again; or set {ACCEPT}: true"
    return ""


def missing_voters(topology: Topology, state: DeployedState) -> list[str]:
    """Return the new control planes that must join before an existing one can reboot. A renamed one is not new."""
    if topology.migration:
        return []
    new = [
        node.name
        for node in topology.controlplanes
        if node.name not in state.nodes and str(node.address) not in state.addresses.values() and not node.hold
    ]
    members = len(topology.controlplanes) - len(new)
    return new if 0 < members < _VOTERS_FOR_A_REBOOT else []


def check_rebuilds(change: StackChange, replaced: Collection[str], rebuilt: Collection[str]) -> Iterator[Finding]:
    """Yield an error for each change that needs an update of its own, after the one in which the nodes rejoin.

    ``replaced`` names the nodes that the update removes and joins again, and ``rebuilt`` those that are gone.
    """
    if not change.state.is_bootstrapped:
        return
    rejoining = {*replaced, *rebuilt}
    if control_planes := [node.name for node in change.topology.controlplanes if node.name in rejoining]:
        yield from _check_kubernetes(change, f"the replacement of {join_names(control_planes)}")
    elif new := missing_voters(change.topology, change.state):
        yield from _check_kubernetes(change, f"the addition of {join_names(new)}")
    if rebuilt := {*rebuilt, *change.state.new_machines}:
        names = join_names(sorted(rebuilt))
        yield from _check_rotations(change, names)
        yield from _check_moves(change, names, rebuilt)


def _check_kubernetes(change: StackChange, conflict: str) -> Iterator[Finding]:
    """A control plane joins before the upgrade, and its kubelet must not be a minor version ahead of an API server."""
    desired = change.topology.versions.kubernetes
    running: list[Version] = []
    for _, node in change.existing_nodes:
        running += filter(None, map(image_version, change.state.kubernetes_images_of(node.name).values()))
    if not running or max(running).contract >= desired.contract:
        return
    if any(change.pending.outdated_kubernetes(node) for _, node in change.existing_nodes):
        problem = f"is a new minor version, and cannot share an update with {conflict}"
        hint = f"set it to {max(running)} and run `up`, then set it to {desired} and run `up` again"
        yield Finding.at(("versions", "kubernetes"), str(desired), problem, hint)


def _check_rotations(change: StackChange, names: str) -> Iterator[Finding]:
    for kind, secret in KINDS.items():
        desired = getattr(change.topology.secrets.rotations, kind)
        started = change.state.started_rotations.get(kind, 0)
        if desired > started:
            problem = f"rotates the {secret}, which cannot share an update with the rebuild of {names}"
            hint = f"set it to {started} and run `up`, then set it to {started + 1} and run `up` again"
            yield Finding.at(("secrets", "rotations", kind), desired, problem, hint)


def _check_moves(change: StackChange, names: str, rebuilt: Collection[str]) -> Iterator[Finding]:
    for move in change.pending.moves:
        targets = change.state.begun.targets.get(move.node.name)
        has_begun = targets is not None and move.new.address in targets.addresses
        if has_begun and move.node.name not in rebuilt:
            continue
        problem = f"moves {move.node.name}, which cannot share an update with the rebuild of {names}"
        hint = f"set it to {move.old_address} and run `up`, then set it to {move.new.address} and run `up` again"
        yield Finding.at((*change.topology.place_of(move.node), "address"), move.new.address, problem, hint)
