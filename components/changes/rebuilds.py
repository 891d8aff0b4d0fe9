"""Reject the changes that would have to precede a node that must join or rejoin first.

A change that an earlier update has begun cannot be taken back, so it is never rejected here.
"""

from collections.abc import Collection, Iterator

from talos_stacks.findings import Finding, join_names
from talos_stacks.machinery.releases.versions import Version, image_version
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.properties import KINDS
from talos_stacks.topology import Topology

from .change import StackChange

_VOTERS_FOR_A_REBOOT = 3
"""With fewer etcd members, the quorum check lets none go down until the new control planes vote."""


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
