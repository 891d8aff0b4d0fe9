"""Taking over a kubeadm cluster: which machine gives way to which node, and what its end must wait for."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, near
from talos_stacks.topology.topology import Topology

_SECTION = ("kubeadm",)
_PASSING_ON = ("bare-metal", "openstack")
"""The platforms on which a machine can be made, or installed, when another one has left its address."""


def kubeadm_nodes_are_unique(topology: Topology) -> Iterator[Finding]:
    """A machine stands once in the list."""
    seen = set[object]()
    for index, node in enumerate(topology.kubeadm.nodes if topology.kubeadm else ()):
        for key, value in (("name", node.name), ("address", node.address)):
            if value in seen:
                message = "stands there twice"
                yield Finding.at((*_SECTION, "nodes", index, key), value, message, "write each machine once")
            seen.add(value)


def replaced_machines_are_kubeadm(topology: Topology) -> Iterator[Finding]:
    """A node takes the place of one machine of the same kind, and no other takes that."""
    old = {node.name: node for node in (topology.kubeadm.nodes if topology.kubeadm else ())}
    taken: dict[str, str] = {}
    for index, node in enumerate(topology.nodes):
        if node.replaces is None:
            continue
        place, name = ("nodes", index, "replaces"), node.replaces
        if name not in old:
            cure = f"name one of them{near(name, old)}" if old else "leave it out: the move is over, or has no section"
            yield Finding.at(place, name, "is no machine of kubeadm.nodes", cure)
        elif old[name].is_controlplane is not node.is_controlplane:
            message = f"is a {old[name].role}, and {node.name} is a {node.machine_type}"
            yield Finding.at(place, name, message, "replace a machine by one of the same kind")
        elif name in taken:
            yield Finding.at(place, name, f"is replaced by {taken[name]} already", "replace each machine once")
        taken.setdefault(name, node.name)


def a_control_plane_is_replaced(topology: Topology) -> Iterator[Finding]:
    """Without a control plane of Talos's nobody could ask the cluster for anything."""
    if topology.kubeadm and not any(node.is_controlplane and node.replaces for node in topology.nodes):
        message = "has no control plane that a node replaces"
        yield Finding.at(_SECTION, NOTHING, message, "write `replaces: NAME` at a node with the role controlplane")


def the_move_ends_at_a_node(topology: Topology) -> Iterator[Finding]:
    """The move stops behind a node of this stack."""
    name = topology.kubeadm.up_to if topology.kubeadm else None
    order = [node.name for node in topology.move.order] if topology.move else []
    if name is not None and name not in order:
        cure = f"name one of {', '.join(order)}{near(name, order)}"
        yield Finding.at((*_SECTION, "upTo"), name, "is no node that joins", cure)


def kept_addresses_are_replaced(topology: Topology) -> Iterator[Finding]:
    """Name and address of a living machine are free when it is gone: for the node that replaces it alone."""
    old = topology.kubeadm.nodes if topology.kubeadm else ()
    for index, node in enumerate(topology.nodes):
        for each in old:
            keeps = node.address == each.address
            if keeps and node.replaces != each.name:
                cure = f"write `replaces: {each.name}`, or give {node.name} another address"
                yield Finding.at(("nodes", index, "address"), node.address, f"is {each.name}'s", cure)
            elif keeps and topology.platform.kind not in _PASSING_ON:
                message = f"is {each.name}'s, and the machine of {node.name} is made while that one runs"
                yield Finding.at(("nodes", index, "address"), node.address, message, "give it another address")
            elif keeps and each.is_controlplane and len(topology.move.control_planes if topology.move else ()) == 1:
                message = f"is {each.name}'s, which would have to go first, and has the only copy of etcd's data"
                yield Finding.at(("nodes", index, "address"), node.address, message, "give it another address")
            elif node.name == each.name and not keeps:
                message = f"is also the name of kubeadm's {each.address}, whose etcd member would be removed"
                cure = f"give it another name, or the address {each.address}"
                yield Finding.at(("nodes", index, "name"), node.name, message, cure)


def kubeadm_servers_are_of_the_platform(topology: Topology) -> Iterator[Finding]:
    """A server is stopped where the others are made."""
    seen = set[str]()
    for index, node in enumerate(topology.kubeadm.nodes if topology.kubeadm else ()):
        place = (*_SECTION, "nodes", index, "server")
        if node.server and topology.platform.kind != "openstack":
            cure = "leave it out: the run asks you to switch the machine off"
            yield Finding.at(place, node.server, f"is on OpenStack, and the platform is {topology.platform.kind}", cure)
        elif node.server in seen:
            yield Finding.at(place, node.server, "is another machine's already", "write the id of its own server")
        seen.add(node.server or "")


def kubeadm_secrets_are_imported(topology: Topology) -> Iterator[Finding]:
    """Machines join a cluster with its own CAs only."""
    if topology.kubeadm and topology.secrets.generate:
        message, cure = "makes new CAs, with which no machine joins", "write importFrom, with the PKI of the cluster"
        yield Finding.at(("secrets", "generate"), True, message, cure)
    if topology.kubeadm and topology.secrets.rotations:
        message = "gives the nodes other secrets than kubeadm's machines have"
        yield Finding.at(("secrets", "rotations"), NOTHING, message, "rotate them when `kubeadm` is gone")


def kubeadm_reads_what_is_written(topology: Topology) -> Iterator[Finding]:
    """Its API servers have no key of Talos's."""
    how = topology.api_server.encryption
    if topology.kubeadm and how == "writes":
        message = "is what kubeadm's API servers could not read"
        yield Finding.at(
            ("apiServer", "encryption"), how, message, f"write {topology.versions.plain} until `kubeadm` is gone"
        )


def a_living_cluster_has_begun(topology: Topology) -> Iterator[Finding]:
    """A bootstrap beside an etcd that lives makes a second cluster."""
    if topology.kubeadm is None:
        return
    cure = "leave it out: the cluster under `kubeadm` lives"
    if topology.bootstrap_node is not None:
        yield Finding.at(("bootstrapNode",), topology.bootstrap_node, "is for a new cluster", cure)
    if topology.bootstrap_given is not None:
        yield Finding.at(("bootstrap",), NOTHING, "is for a new cluster", cure)


def the_endpoint_outlives_kubeadm(topology: Topology) -> Iterator[Finding]:
    """Clients go on asking where they ask now."""
    if topology.kubeadm is None:
        return
    if topology.endpoint_given is None and topology.network.vip is None and len(topology.controlplanes) == 1:
        message = "is missing, and the kubeconfigs of the cluster under `kubeadm` have one"
        yield Finding.at(("endpoint",), NOTHING, message, "write its controlPlaneEndpoint, such as https://k8s:6443")
    for node in topology.kubeadm.nodes if topology.endpoint_given else ():
        if topology.endpoint.address == node.address:
            message = f"is the address of {node.name} alone, which goes"
            cure = (
                "put a load balancer or a name in front first, and renew kubeadm's certificates and kubeconfigs for it"
            )
            yield Finding.at(("endpoint",), topology.endpoint, message, cure)


def control_planes_retire_after_the_move(topology: Topology) -> Iterator[Finding]:
    """One change of etcd's members at a time."""
    for index, node in enumerate(topology.nodes if topology.kubeadm else ()):
        if node.retire and node.is_controlplane:
            message = f"of {node.name} would change etcd's members while the move does"
            yield Finding.at(("nodes", index, "retire"), True, message, "retire it when `kubeadm` is gone")
