"""Nodes: names, roles, zones."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, near
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.tpm import unsealed


def names_are_unique(topology: Topology) -> Iterator[Finding]:
    """A name belongs to one node."""
    seen: dict[str, int] = {}
    for index, node in enumerate(topology.nodes):
        if node.name in seen:
            message = f"is also the name of the node with address {topology.nodes[seen[node.name]].address}"
            yield Finding.at(("nodes", index, "name"), node.name, message, "give every node a name of its own")
        seen.setdefault(node.name, index)


def some_node_is_a_control_plane(topology: Topology) -> Iterator[Finding]:
    """A cluster has a control plane."""
    if not topology.controlplanes:
        cure = "give one node, or three, the role controlplane"
        yield Finding.at(("nodes",), NOTHING, "has no control plane", cure)


def control_planes_are_odd(topology: Topology) -> Iterator[Finding]:
    """An even number of etcd members survives no more than one fewer, and is lost more easily."""
    count = len(topology.controlplanes)
    if count == 2 and topology.rollout.accept_quorum_loss:
        message = "has 2 control planes: etcd and Kubernetes's API stop while one of them is down, as is accepted"
        yield Finding.at(("rollout", "acceptQuorumLoss"), True, message, "use 3 for a cluster that keeps working")
    elif count and count % 2 == 0:
        message = f"has {count} control planes, which survive the loss of {(count - 1) // 2}, as {count - 1} would"
        yield Finding.at(("nodes",), NOTHING, message, f"take {count - 1} or {count + 1}")


def quorum_loss_is_accepted_of_two(topology: Topology) -> Iterator[Finding]:
    """One control plane goes down as it must, and three or more keep their majority: nothing is to be accepted."""
    count = len(topology.controlplanes)
    if topology.rollout.accept_quorum_loss and count != 2:
        message = f"is for exactly 2 control planes, and there {'is' if count == 1 else 'are'} {count}"
        yield Finding.at(("rollout", "acceptQuorumLoss"), True, message, "leave this key out")


def roles_have_nodes(topology: Topology) -> Iterator[Finding]:
    """A role that no node has is one whose nodes were removed, or name another one."""
    used = {node.role for node in topology.nodes}
    for name in topology.roles:
        if name not in used:
            yield Finding.at(("roles", name), NOTHING, "is a role that no node has", "give it to a node or take it out")


def some_node_takes_pods(topology: Topology) -> Iterator[Finding]:
    """Ordinary pods need a worker or control planes that take them."""
    if topology.controlplanes and not topology.workers and not topology.allow_scheduling_on_control_planes:
        message = "leaves no node for ordinary pods: there is no worker"
        yield Finding.at(("allowSchedulingOnControlPlanes",), False, message, "add a worker or leave this key out")


def bootstrap_node_is_a_control_plane(topology: Topology) -> Iterator[Finding]:
    """etcd starts on a control plane."""
    name = topology.bootstrap_node
    if name is None:
        return
    controlplanes = [node.name for node in topology.controlplanes]
    if name in controlplanes:
        return
    loc, known = ("bootstrapNode",), {node.name for node in topology.nodes}
    if name in known:
        what = "is to retire" if any(node.name == name and node.retire for node in topology.nodes) else "is a worker"
        yield Finding.at(loc, name, f"{what}, and etcd starts on a control plane", f"name {' or '.join(controlplanes)}")
    else:
        cure = f"name a control plane{near(name, controlplanes)}, or leave it out for the first"
        yield Finding.at(loc, name, "is not a node", cure)


def one_control_plane_retires(topology: Topology) -> Iterator[Finding]:
    """Each control plane that leaves etcd makes the majority another one; the next waits for that."""
    retiring = [node for node in topology.nodes if node.is_controlplane and node.retire]
    for node in retiring[1:]:
        place = ("nodes", topology.nodes.index(node), "retire")
        message = f"of {node.name} is one too many: {retiring[0].name} is to retire too"
        yield Finding.at(place, True, message, "retire one control plane, run `up`, then the next")


def zones_are_declared(topology: Topology) -> Iterator[Finding]:
    """A node's zone is one of ``zones``; where there are zones, every node is in one."""
    for index, node in enumerate(topology.nodes):
        if node.zone is None and topology.zones:
            cure = f"give it one of {', '.join(topology.zones)}"
            yield Finding.at(("nodes", index, "zone"), node.name, "is in no zone, but the stack has zones", cure)
        elif node.zone is not None and node.zone not in topology.zones:
            cure = f"declare it in zones{near(node.zone, topology.zones)}"
            yield Finding.at(("nodes", index, "zone"), node.zone, f"of {node.name} is not a declared zone", cure)


def waivers_name_nodes(topology: Topology) -> Iterator[Finding]:
    """A waiver for one node names a node of this cluster."""
    known = {node.name for node in topology.nodes}
    for index, waiver in enumerate(topology.waivers):
        if waiver.node is not None and waiver.node not in known:
            cure = f"name a node{near(waiver.node, known)}, or leave it out for all"
            yield Finding.at(("waivers", index, "node"), waiver.node, "is not a node", cure)


def sealed_keys_have_a_tpm(topology: Topology) -> Iterator[Finding]:
    """A key that a TPM seals needs one, and an image for secure boot."""
    for index, node in enumerate(topology.nodes):
        if node.disk_encryption and node.disk_encryption.tpm and (why := unsealed(topology, node)):
            yield Finding.at(("nodes", index, "diskEncryption", "tpm"), True, *why)


def volumes_are_of_workers(topology: Topology) -> Iterator[Finding]:
    """Control planes mount no local volumes."""
    for index, node in enumerate(topology.nodes):
        if node.is_controlplane and topology.platform.volumes_of(node):
            message = f"of {node.name} are on a control plane, and only workers mount volumes"
            yield Finding.at(("nodes", index, "volumes"), NOTHING, message, "move them to a worker")
