"""Find out what offline hosts leave of etcd."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import NODE_PROBE
from talos_stacks.lifecycle.health.quorum import majority
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.state.deployed import DeployedState


@dataclass(frozen=True)
class Votes:
    """The etcd members, by node name. The default stands for an outage that affects none."""

    lost: Sequence[str] = ()
    """The members on offline hosts."""
    remaining: Sequence[str] = ()
    has_quorum: bool = True


async def count_votes(deployed: DeployedState, offline: Collection[str]) -> Votes:
    """Return the votes while the ``offline`` nodes are down.

    The state decides only if etcd does not answer, because a restore removes members that the state still has.
    """
    joined = deployed.memberships - deployed.replaced_nodes
    control_planes = {name for name in joined if deployed.role_of(name) == "controlplane"}
    if control_planes.isdisjoint(offline):
        return Votes()
    voters = {*control_planes, *deployed.remaining_kubeadm_control_planes}
    can_serve = deployed.is_bootstrapped
    if deployed.talos_cas and not deployed.remaining_kubeadm_control_planes and not control_planes.issubset(offline):
        cluster = await _query(deployed, sorted(control_planes))
        if cluster.has_quorum is not None:
            can_serve = cluster.has_quorum
        if cluster.members:
            voters = {member.name for member in cluster.voters}
    remaining = sorted(voters.difference(offline))
    has_quorum = can_serve and len(remaining) >= majority(len(voters))
    return Votes(sorted(voters.intersection(offline)), remaining, has_quorum)


async def _query(deployed: DeployedState, names: Sequence[str]) -> EtcdCluster:
    control_planes = [NodeRef(name, deployed.locations[name]) for name in names]
    async with NODE_PROBE.client_pool(admin_candidates(deployed)[0]) as client_pool:
        return EtcdCluster.of(await etcd.views(client_pool, control_planes))
