"""Validation rules for OpenStack."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.topology.kubeadm import machine_address_path
from talos_stacks.topology.platforms.base import missing_ids, not_importable
from talos_stacks.topology.platforms.openstack.settings import OpenStackNode, OpenStackSettings
from talos_stacks.topology.topology import Topology
from talos_stacks.topology.types import AnyAddress

_MIN_HOST_BITS = 4
"""The minimum number of host bits in a subnet that the stack creates."""


def _settings(topology: Topology) -> OpenStackSettings:
    assert isinstance(topology.platform, OpenStackSettings)  # noqa: S101 - these rules run only for this platform
    return topology.platform


def _nodes(topology: Topology) -> Iterator[tuple[int, OpenStackNode]]:
    return ((index, node) for index, node in enumerate(topology.nodes) if isinstance(node, OpenStackNode))


def load_balancer_addresses(topology: Topology) -> list[AnyAddress]:
    """Return the load balancer addresses that are in the servers' subnet."""
    nodes = topology.network.nodes
    return [address for address in topology.api_server.load_balancers if any(address in network for network in nodes)]


def check_credentials(topology: Topology) -> Iterator[Finding]:
    """Require exactly one of an application credential and a user."""
    settings = _settings(topology)
    if settings.application_credential is None and settings.user is None:
        hint = "set an application credential ID, or set platform.user"
        yield Finding.at(("platform", "applicationCredential"), NOTHING, "is missing, and so is platform.user", hint)
    elif settings.application_credential is not None and settings.user is not None:
        message = "conflicts with platform.applicationCredential"
        yield Finding.at(("platform", "user"), NOTHING, message, "remove one of them")


def check_adopted_servers(topology: Topology) -> Iterator[Finding]:
    """Require an imported server to name its existing port and volumes, because new ones would be attached."""
    for index, node in _nodes(topology):
        if node.adopt and node.port is None:
            hint = "set it to the port that `openstack port list --server ID` shows"
            yield Finding.at(("nodes", index, "port"), NOTHING, f"is required to adopt {node.name}", hint)
        for name, volume in node.kept_volumes.items():
            if node.adopt and volume.adopt is None:
                message = f"is required to adopt {node.name} unchanged, or a new volume would be attached"
                hint = "set the existing volume's ID (`openstack server volume list ID`), or add the volume later"
                yield Finding.at(("nodes", index, "volumes", name, "adopt"), NOTHING, message, hint)


def check_single_subnet(topology: Topology) -> Iterator[Finding]:
    """Require all servers to be in one subnet per IP family."""
    hint = "put all servers in one subnet, which can span availability zones"
    for family in (4, 6):
        count = sum(network.version == family for network in topology.network.nodes)
        if count > 1:
            message = f"has {count} IPv{family} networks, but all servers are created in one subnet"
            yield Finding.at(("network", "nodes"), NOTHING, message, hint)
    for name, zone in topology.zones.items():
        for network in zone.networks:
            if network not in topology.network.nodes:
                message = f"is a separate subnet for {name}, but all servers are created in one subnet"
                yield Finding.at(("zones", name, "network"), network, message, hint)


def check_ipv4_first(topology: Topology) -> Iterator[Finding]:
    """Require IPv4 as each node's first address, because load balancers and floating IPs target IPv4."""
    for index, node in enumerate(topology.nodes):
        if node.address.version == 6:
            message = f"is IPv6, but {node.name} must be reached over IPv4 on OpenStack"
            yield Finding.at(("nodes", index, "address"), node.address, message, "list an IPv4 address first")


def check_ipv6_subnet(topology: Topology) -> Iterator[Finding]:
    """Require an existing network to name an IPv6 subnet if, and only if, the nodes use IPv6."""
    existing = _settings(topology).network
    nodes = next((network for network in topology.network.nodes if network.version == 6), None)
    path = ("platform", "network", "ipv6Subnet")
    if existing and nodes and not existing.ipv6_subnet:
        message = f"is required because network.nodes has {nodes}"
        yield Finding.at(path, NOTHING, message, "set the ID of that subnet, or do not use IPv6")
    elif existing and existing.ipv6_subnet and not nodes:
        message = "is an IPv6 subnet, but network.nodes has no IPv6 network"
        yield Finding.at(path, existing.ipv6_subnet, message, "add its range to network.nodes, or remove this key")


def check_new_subnet_size(topology: Topology) -> Iterator[Finding]:
    """Require a new subnet to have room for the cloud's own ports as well as the servers."""
    for index, network in enumerate(topology.network.nodes):
        smallest = network.max_prefixlen - _MIN_HOST_BITS
        if _settings(topology).network is None and network.prefixlen > smallest:
            message = "is too small for a new subnet, in which the cloud also reserves addresses"
            yield Finding.at(("network", "nodes", index), network, message, f"use a /{smallest} or larger")


def check_subnet_gateway(topology: Topology) -> Iterator[Finding]:
    """Require a gateway, because the machine config defines the whole interface, including the default route."""
    if any(topology.site_of(node).gateway is None for node in topology.nodes):
        hint = "set the subnet's gateway, such as 10.0.0.1"
        yield Finding.at(("network", "gateway"), NOTHING, "is required for the servers' default route", hint)


def check_ipv6_gateway(topology: Topology) -> Iterator[Finding]:
    """Require a gateway in a new IPv6 subnet. The new router takes that address and sends no advertisements."""
    created = [
        network for network in topology.network.nodes if network.version == 6 and _settings(topology).network is None
    ]
    if created and not any(gateway in created[0] for gateway in topology.network.gateways):
        message = f"has no address in {created[0]}, which the new router needs"
        yield Finding.at(("network", "gateway"), NOTHING, message, "add one after the IPv4 gateway")


def check_external_network(topology: Topology) -> Iterator[Finding]:
    """Require an external network for the router of a new network, and reject one for an existing network."""
    settings, path = _settings(topology), ("platform", "externalNetwork")
    if settings.network is None and settings.external_network is None:
        message = "is required for the new network to reach the Image Factory"
        yield Finding.at(path, NOTHING, message, "set the external network's ID, or set platform.network")
    elif settings.network is not None and settings.external_network is not None:
        message = "applies only to a new network, but platform.network names an existing one"
        yield Finding.at(path, settings.external_network, message, "remove one of them")


def check_port_security(topology: Topology) -> Iterator[Finding]:
    """Reject security groups in a network without port security, where Neutron refuses them."""
    settings = _settings(topology)
    if settings.security_groups and not settings.has_security_groups:
        message = "needs port security, but platform.network.portSecurity is false"
        hint = "remove this key, and use firewall to restrict access"
        yield Finding.at(("platform", "securityGroups"), NOTHING, message, hint)


def check_load_balancer_address(topology: Topology) -> Iterator[Finding]:
    """Require one address for a new load balancer, because the API server certificate needs it in advance."""
    count = len(load_balancer_addresses(topology))
    if _settings(topology).load_balancer and count != 1:
        message = f"has {count or 'no'} addresses in network.nodes, but platform.loadBalancer needs exactly one"
        yield Finding.at(("apiServer", "loadBalancers"), NOTHING, message, "list one free address")


def check_single_load_balancer(topology: Topology) -> Iterator[Finding]:
    """Reject using both a new load balancer and an existing pool."""
    settings = _settings(topology)
    if settings.load_balancer and settings.load_balancer_pool:
        message = "conflicts with platform.loadBalancer, which creates a new load balancer"
        path = ("platform", "loadBalancerPool")
        yield Finding.at(path, settings.load_balancer_pool, message, "remove one of them")


def check_vip_port(topology: Topology) -> Iterator[Finding]:
    """Reject a VIP port without a VIP."""
    settings = _settings(topology)
    if settings.vip_port and topology.network.vip is None:
        message = "reserves the VIP, but network.vip is not set"
        path = ("platform", "vipPort")
        yield Finding.at(path, settings.vip_port, message, "set network.vip, or remove this key")


def check_kubeadm_network(topology: Topology) -> Iterator[Finding]:
    """Require an existing network if kubeadm machines are already in the node network."""
    old = topology.kubeadm.nodes if topology.kubeadm and _settings(topology).network is None else ()
    for index, machine in enumerate(old):
        if any(machine.address in network for network in topology.network.nodes):
            message = f"is required because {machine.name} ({machine.address}) is in an existing network"
            hint = "set the IDs of that network and its subnet"
            yield Finding.at(("platform", "network"), NOTHING, message, hint, also=(machine_address_path(index),))
            return


def check_floating_address(topology: Topology) -> Iterator[Finding]:
    """Require a VIP or load balancer for a floating IP, which needs a port that outlives every server."""
    settings = _settings(topology)
    if settings.floating_address and not settings.load_balancer and topology.network.vip is None:
        message = "has no target, because neither network.vip nor platform.loadBalancer is set"
        path = ("platform", "floatingAddress")
        yield Finding.at(path, settings.floating_address, message, "set one of them, or remove this key")


def check_router_nameserver(topology: Topology) -> Iterator[Finding]:
    """Warn about a nameserver that is the router which the stack creates. Neutron's routers do not serve DNS."""
    if _settings(topology).network:
        return
    for location, site in topology.sites:
        for index, address in enumerate(site.nameservers):
            if address in topology.network.gateways:
                message = (
                    "is the router that this stack creates, which does not answer DNS queries; a node without DNS"
                    " finds no time server and no registry, and never starts etcd or the kubelet"
                )
                hint = "use your cloud's resolver, or a public one such as 1.1.1.1"
                yield Finding.at((*location, "nameservers", index), address, message, hint)


def check_gateway_address(topology: Topology) -> Iterator[Finding]:
    """Require a floating IP of their own for the port forwards. Neutron forwards no port of an attached one."""
    settings, path = _settings(topology), ("platform", "gateway", "address")
    hint = "set it to a new floating IP (`openstack floating ip create EXTERNAL_NETWORK`)"
    if settings.gateway is None:
        if settings.talos_api.open:
            yield Finding.at(path, NOTHING, "is required for platform.talosApi.open", hint)
    elif settings.gateway.address == settings.floating_address:
        message = "is also platform.floatingAddress, but an attached floating IP cannot forward ports"
        yield Finding.at(path, settings.gateway.address, message, hint)
    elif topology.network.network_of(settings.gateway.address):
        yield Finding.at(path, settings.gateway.address, "is in network.nodes, so it is no floating IP", hint)


def check_forward_sources(topology: Topology) -> Iterator[Finding]:
    """Require security groups that limit who reaches a forwarded port, because maintenance mode has no firewall."""
    settings = _settings(topology)
    if not settings.talos_api.open:
        return
    risk = "a new node would accept a machine config from anyone on the Internet"
    if not settings.has_security_groups:
        message = f"needs port security, but platform.network.portSecurity is false, so {risk}"
        hint = "use a network with port security, or remove this key and run talos-stacks in the nodes' network"
        yield Finding.at(("platform", "talosApi", "open"), settings.talos_api.open, message, hint)
    elif topology.firewall is None:
        hint = "set it and firewall.kubernetesApi to the public addresses that you connect from, as ADDRESS/32"
        message = f"is required for platform.talosApi.open, or {risk}"
        yield Finding.at(("firewall", "talosApi"), NOTHING, message, hint)
    elif not topology.firewall.kubernetes_api:
        message = "is required for platform.talosApi.open, because an update also calls the Kubernetes API"
        yield Finding.at(("firewall", "kubernetesApi"), NOTHING, message, "list the networks of firewall.talosApi")


def check_unique_ports(topology: Topology) -> Iterator[Finding]:
    """Reject a port that two servers use."""
    owners: dict[str, str] = {}
    for index, node in _nodes(topology):
        if node.port in owners:
            message = f"is also the port of {owners[node.port]}"
            yield Finding.at(("nodes", index, "port"), node.port, message, "give each node its own port")
        elif node.port:
            owners[node.port] = node.name


def check_volume_sizes(topology: Topology) -> Iterator[Finding]:
    """Require a server's volumes to differ in size. Device names can change, and serials are not known in advance."""
    for index, node in _nodes(topology):
        by_size: dict[int, str] = {}
        for name, volume in node.volumes.items():
            if volume.size in by_size:
                message = f"GiB is also the size of {by_size[volume.size]}, and Talos identifies volumes by size"
                path = ("nodes", index, "volumes", name, "size")
                yield Finding.at(path, volume.size, message, f"use another size, such as {volume.size + 1}")
            by_size.setdefault(volume.size, name)


def import_obstacles(topology: Topology) -> Iterator[Finding]:
    """Yield each key that must name an existing resource before a lost state is rebuilt."""
    settings, name = _settings(topology), topology.name
    lookups: dict[Path, str] = {}
    if settings.network is None:
        lookups["platform", "network"] = f"`id` and `subnet` from `openstack network show {name}`"
    if topology.network.vip and not settings.vip_port:
        lookups["platform", "vipPort"] = f"the ID from `openstack port show {name}-vip`"
    for _, node in _nodes(topology):
        location = topology.place_of(node)
        if not node.adopt:
            lookups[*location, "adopt"] = f"the ID from `openstack server show {node.name}`"
        if not node.port:
            lookups[*location, "port"] = f"the ID from `openstack port list --server {node.name}`"
        for key in (key for key, volume in node.kept_volumes.items() if not volume.adopt):
            lookups[*location, "volumes", key, "adopt"] = f"the ID from `openstack volume show {node.name}-{key}`"
    yield from missing_ids(lookups)
    if settings.load_balancer or settings.load_balancer_pool:
        yield not_importable("loadBalancer" if settings.load_balancer else "loadBalancerPool")
