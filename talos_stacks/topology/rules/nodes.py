"""Validation rules for node names, roles and zones."""

from collections.abc import Iterator
from itertools import combinations, product

from pydantic.alias_generators import to_camel

from talos_stacks.findings import NOTHING, Finding, Path, did_you_mean, plural
from talos_stacks.topology.addresses import overlap
from talos_stacks.topology.network import is_on_link
from talos_stacks.topology.role import CONTROL_PLANE_LABELS, ROLE_LABEL, ROLES, worker_may_set
from talos_stacks.topology.topology import Topology, tpm_error


def check_unique_names(topology: Topology) -> Iterator[Finding]:
    """Reject a name that two nodes have."""
    first_index: dict[str, int] = {}
    for index, node in enumerate(topology.nodes):
        if node.name in first_index:
            other = first_index[node.name]
            address = topology.nodes[other].address
            message = f"is also the name of the node at {address}"
            also: tuple[Path, ...] = (("nodes", other, "address"),)
            if topology.unknown.is_in(address):  # This error must not wait for the address.
                message, also = "is also the name of an earlier node", ()
            yield Finding.at(("nodes", index, "name"), node.name, message, "give each node its own name", also)
        first_index.setdefault(node.name, index)


def check_control_plane_present(topology: Topology) -> Iterator[Finding]:
    """Require a control plane node."""
    if not topology.controlplanes:
        hint = "give one or three nodes the role controlplane"
        if any(node.is_controlplane for node in topology.nodes):
            hint = "the last one has all etcd data, so add another one on a new machine before it retires"
        yield Finding.at(("nodes",), NOTHING, "has no control plane node", hint)


def check_control_plane_count(topology: Topology) -> Iterator[Finding]:
    """Warn about an even number of etcd members, which tolerates no more failures than one member fewer."""
    count = len(topology.controlplanes)
    if count == 2 and topology.rollout.accept_quorum_loss:
        message = "allows etcd and the Kubernetes API to stop while one of the 2 control plane nodes is down"
        yield Finding.at(("rollout", "acceptQuorumLoss"), True, message, "use 3 for high availability")
    elif count and count % 2 == 0:
        failures = plural((count - 1) // 2, "failure")
        message = f"has {count} control plane nodes, which tolerate {failures}, no more than {count - 1} would"
        yield Finding.at(("nodes",), NOTHING, message, f"use {count - 1} or {count + 1}")


def check_accept_quorum_loss(topology: Topology) -> Iterator[Finding]:
    """Allow ``acceptQuorumLoss`` only with two control plane nodes, because it has no effect with any other number."""
    count = len(topology.controlplanes)
    if topology.rollout.accept_quorum_loss and count != 2:
        message = f"applies only to exactly 2 control plane nodes, but the cluster has {count}"
        yield Finding.at(("rollout", "acceptQuorumLoss"), True, message, "remove it")


def check_built_in_roles(topology: Topology) -> Iterator[Finding]:
    """Allow only ``labels`` and ``nodes`` in the entry of a built-in role, and ``workersAtOnce`` for workers."""
    for name, role in topology.roles.items():
        if name not in ROLES:
            continue
        for key in sorted(map(to_camel, role.model_fields_set - {"labels", "nodes"})):
            path = ("roles", name, key)
            if key != "workersAtOnce":
                hint = "remove it, or give these nodes a role with another name"
                yield Finding.at(path, NOTHING, f"cannot be set for the built-in role {name}", hint)
            elif name == "controlplane":
                message = "does not apply to control plane nodes, which always change one at a time"
                yield Finding.at(path, NOTHING, message, "remove it")


def check_role_labels(topology: Topology) -> Iterator[Finding]:
    """Reject a label that Kubernetes reserves in a role of workers, unless it names a role that a worker can have."""
    for role in topology.known_roles:
        if role.machine_type != "worker" or role.name not in topology.roles:
            continue
        path = ("roles", role.name, "labels")
        for label in topology.roles[role.name].labels:
            if label in CONTROL_PLANE_LABELS:
                message = f"has {label}, which would make workers pass for control plane nodes"
                yield Finding.at(path, NOTHING, message, "remove it")
            elif not (worker_may_set(label) or label.startswith(ROLE_LABEL)):
                message = f"has {label}, which Kubernetes does not allow a worker to set on itself"
                yield Finding.at(path, NOTHING, message, f"use {ROLE_LABEL} or your own prefix")


def check_unused_roles(topology: Topology) -> Iterator[Finding]:
    """Warn about a role that no node uses, which suggests removed nodes or a wrong name."""
    used = {node.role for node in topology.nodes}
    for name in topology.roles:
        if name not in used:
            yield Finding.at(("roles", name), NOTHING, "is not used by any node", "use it on a node, or remove it")


def check_schedulable_node(topology: Topology) -> Iterator[Finding]:
    """Warn when no node can run ordinary pods."""
    if topology.controlplanes and not topology.workers and not topology.allow_scheduling_on_control_planes:
        message = "leaves no node for ordinary pods, because the cluster has no workers"
        yield Finding.at(("allowSchedulingOnControlPlanes",), False, message, "add a worker, or remove this key")


def check_bootstrap_node(topology: Topology) -> Iterator[Finding]:
    """Require the bootstrap node to be a control plane node that is not retiring."""
    name = topology.bootstrap_node
    if name is None:
        return
    controlplanes = [node.name for node in topology.controlplanes]
    if name in controlplanes:
        return
    loc, known = ("bootstrapNode",), {node.name for node in topology.nodes}
    if name in known:
        state = "is retiring" if any(node.name == name and node.retire for node in topology.nodes) else "is a worker"
        yield Finding.at(loc, name, f"{state}, so it cannot bootstrap etcd", f"use {' or '.join(controlplanes)}")
    else:
        hint = f"use a control plane node{did_you_mean(name, controlplanes)}, or remove the key to use the first one"
        yield Finding.at(loc, name, "is not a node in this cluster", hint)


def check_retiring_control_planes(topology: Topology) -> Iterator[Finding]:
    """Allow only one control plane node to retire per update, because each removal changes the quorum size."""
    retiring = [node for node in topology.nodes if node.is_controlplane and node.retire]
    for node in retiring[1:]:
        path = ("nodes", topology.nodes.index(node), "retire")
        message = f"would retire {node.name} in the same update as {retiring[0].name}"
        hint = "retire one control plane node, run `up` and delete its entry, then retire the next"
        yield Finding.at(path, True, message, hint)


def check_holds(topology: Topology) -> Iterator[Finding]:
    """Reject holding a node that retires, or any node during a kubeadm migration, whose steps form one chain."""
    for index, node in enumerate(topology.nodes):
        if node.hold and node.retire:
            yield Finding.at(
                ("nodes", index, "hold"),
                True,
                f"contradicts `retire: true` of {node.name}",
                "remove `hold`; a dead node can retire too",
            )
        elif node.hold and topology.kubeadm:
            yield Finding.at(
                ("nodes", index, "hold"),
                True,
                "cannot be used during a kubeadm migration",
                "remove it; `kubeadm.upTo` pauses a migration",
            )


def check_zones_declared(topology: Topology) -> Iterator[Finding]:
    """Require node zones to be declared and, if the stack has zones, every node to be in one."""
    for index, node in enumerate(topology.nodes):
        if node.zone is None and topology.zones:
            hint = f"use one of {', '.join(topology.zones)}"
            yield Finding.at(("nodes", index, "zone"), node.name, "has no zone, but the stack has zones", hint)
        elif node.zone is not None and node.zone not in topology.zones:
            hint = f"add it to zones{did_you_mean(node.zone, topology.zones)}"
            message = f"is the zone of {node.name}, but is not declared"
            yield Finding.at(("nodes", index, "zone"), node.zone, message, hint)


def check_waiver_nodes(topology: Topology) -> Iterator[Finding]:
    """Require a waiver's node to exist."""
    known = {node.name for node in topology.nodes}
    for index, waiver in enumerate(topology.waivers):
        if waiver.node is not None and waiver.node not in known:
            hint = f"use a node's name{did_you_mean(waiver.node, known)}, or remove the key to cover all nodes"
            yield Finding.at(("waivers", index, "node"), waiver.node, "is not a node in this cluster", hint)


def check_tpm_keys(topology: Topology) -> Iterator[Finding]:
    """Require a TPM and a Secure Boot image for a TPM-sealed key."""
    for index, node in enumerate(topology.nodes):
        if node.disk_encryption and node.disk_encryption.tpm and (problem := tpm_error(topology, node)):
            yield Finding.at(("nodes", index, "diskEncryption", "tpm"), True, *problem)


def check_zone_quorum(topology: Topology) -> Iterator[Finding]:
    """With two or more zones, require etcd to keep quorum when any one is lost."""
    for loss in topology.losses:
        if loss.survives or not loss.total:
            continue
        limit = loss.total - loss.majority
        if len(topology.losses) < 3 or not limit:
            hint = "use three zones with a control plane node in each, or remove the zones"
        else:
            hint = f"put at most {limit} of the {loss.total} in any one zone"
        yield Finding.at(("zones", loss.zone), NOTHING, loss.words("control plane nodes"), hint)


def check_storage_quorum(topology: Topology) -> Iterator[Finding]:
    """Require the storage cluster to keep quorum when any one zone is lost. Each storage zone has one vote."""
    for loss in topology.storage_losses:
        if not loss.survives:
            hint = "use three storage zones, one of which may be only a tiebreaker"
            yield Finding.at(("zones", loss.zone, "storage"), NOTHING, loss.words("storage votes"), hint)


def check_storage_zone_count(topology: Topology) -> Iterator[Finding]:
    """Warn about an even number of storage votes, which tolerates no more failures than one vote fewer."""
    count = len(topology.storage_losses)
    if count > 2 and count % 2 == 0:
        failures = plural((count - 1) // 2, "failure")
        message = f"has {count} storage zones, which tolerate {failures}, no more than {count - 1} would"
        yield Finding.at(("zones",), NOTHING, message, f"use {count - 1} or {count + 1}")


def check_unused_zones(topology: Topology) -> Iterator[Finding]:
    """Warn about a zone with no nodes, no storage vote and no mirrors that another zone uses."""
    mirror_zones = {zone.registry_mirrors_of for zone in topology.zones.values()}
    for name, zone in topology.zones.items():
        if not topology.nodes_in(name) and not zone.storage and name not in mirror_zones:
            yield Finding.at(("zones", name), NOTHING, "has no nodes", "add a node to it, or remove the zone")


def check_zone_networks(topology: Topology) -> Iterator[Finding]:
    """Require each zone's subnet to be inside a node network, and not to overlap another zone's."""
    zones = [(name, network) for name, zone in topology.zones.items() for network in zone.networks]
    for name, network in zones:
        if not any(network[0] in parent and network[-1] in parent for parent in topology.network.nodes):
            message = f"is outside the node network {' or '.join(map(str, topology.network.nodes))}"
            yield Finding.at(("zones", name, "network"), network, message, "add it to network.nodes")
    for (one, first), (other, second) in combinations(zones, 2):
        if overlap(first, second):
            message = f"overlaps {first} of zone {one}"
            hint = "give each zone its own subnet, or remove the network key if the zones share one"
            yield Finding.at(("zones", other, "network"), second, message, hint)


def check_zone_gateways(topology: Topology) -> Iterator[Finding]:
    """Require an on-link gateway for each zone. A zone with its own subnet needs its own gateway."""
    for name, zone in topology.zones.items():
        networks = zone.networks or topology.network.nodes
        for gateway in zone.gateways:
            if not any(is_on_link(gateway, network) for network in networks):
                message = f"is outside the network of zone {name}, {' or '.join(map(str, networks))}"
                yield Finding.at(("zones", name, "gateway"), gateway, message, "use a gateway inside it")
        own_families = {gateway.version for gateway in zone.gateways}
        for network, shared in product(zone.networks, topology.network.gateways):
            if (
                shared.version == network.version
                and shared.version not in own_families
                and not is_on_link(shared, network)
            ):
                message = f"is required because network.gateway {shared} is outside {network}"
                yield Finding.at(("zones", name, "gateway"), NOTHING, message, f"set the gateway of zone {name}")


def check_zone_addresses(topology: Topology) -> Iterator[Finding]:
    """Require each node's address to be in its zone's subnet."""
    for index, node in enumerate(topology.nodes):
        zone = topology.zones.get(node.zone or "")
        for address, network in product(node.addresses, zone.networks if zone else ()):
            is_in_node_network = topology.network.network_of(address) is not None
            if is_in_node_network and address.version == network.version and address not in network:
                message = f"({node.name}) is outside {network}, the network of its zone {node.zone}"
                yield Finding.at(("nodes", index, "address"), address, message, "fix the address or the zone")


def check_load_balancer_endpoint(topology: Topology) -> Iterator[Finding]:
    """Require an endpoint when several addresses could be it, and reject a load balancer at the VIP."""
    balancers = topology.api_server.load_balancers
    if topology.endpoint_given is None and balancers and (len(balancers) > 1 or topology.network.vip):
        other = "has several addresses" if len(balancers) > 1 else "and network.vip are both set"
        message = f"is required because apiServer.loadBalancers {other}"
        hint = "set the URL that resolves to the load balancers, such as https://k8s.example.net:6443"
        yield Finding.at(("endpoint",), NOTHING, message, hint)
    for index, address in enumerate(balancers):
        if address in topology.network.vips:
            yield Finding.at(("apiServer", "loadBalancers", index), address, "is also the VIP", "remove one of them")
