"""Validation rules for zones: the cluster must survive losing any one, and routed zones need separate subnets."""

from collections.abc import Iterator
from itertools import combinations, product

from talos_stacks.findings import NOTHING, Finding, plural
from talos_stacks.topology.addresses import overlap
from talos_stacks.topology.ip_families import is_on_link
from talos_stacks.topology.topology import Topology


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
    """Require an endpoint when there are load balancers, and reject a load balancer at the VIP."""
    if not topology.api_server.load_balancers:
        return
    if topology.endpoint_given is None:
        message = "is required because apiServer.loadBalancers is set"
        hint = "set the URL that resolves to the load balancers, such as https://k8s.example.net:6443"
        yield Finding.at(("endpoint",), NOTHING, message, hint)
    for index, address in enumerate(topology.api_server.load_balancers):
        if address in topology.network.vips:
            yield Finding.at(("apiServer", "loadBalancers", index), address, "is also the VIP", "remove one of them")
