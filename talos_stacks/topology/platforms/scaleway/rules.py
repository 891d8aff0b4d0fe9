"""Validation rules for Scaleway."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network

from talos_stacks.findings import NOTHING, Finding, Path, format_path, join_names
from talos_stacks.topology.addresses import PRIVATE_RANGES
from talos_stacks.topology.platforms.base import missing_ids, not_importable
from talos_stacks.topology.platforms.scaleway.settings import (
    ScalewayNode,
    ScalewaySettings,
    is_zone_name,
    region_of,
    volume_entries,
)
from talos_stacks.topology.topology import Topology

_RESERVED_PER_END = 2
"""The number of addresses that Scaleway reserves at each end of a private network."""
MAX_VOLUMES = 15
"""The number of volumes that an Instance takes besides its root volume, according to the Block Storage FAQ."""
_ZONES_WITHOUT_GATEWAY = {"fr-par-3": "fr-par-1 or fr-par-2"}
"""The zones that ``Zones`` in scaleway-sdk-go's api/vpcgw/v2 leaves out, each with the others of its region."""


def _settings(topology: Topology) -> ScalewaySettings:
    assert isinstance(topology.platform, ScalewaySettings)  # noqa: S101 - these rules run only for this platform
    return topology.platform


def _nodes(topology: Topology) -> Iterator[tuple[int, ScalewayNode]]:
    return ((index, node) for index, node in enumerate(topology.nodes) if isinstance(node, ScalewayNode))


def load_balancer_addresses(topology: Topology) -> list[IPv4Address]:
    """Return the load balancer addresses that are in the private network."""
    addresses = (address for address in topology.api_server.load_balancers if isinstance(address, IPv4Address))
    return [address for address in addresses if topology.network.network_of(address)]


def check_no_vip(topology: Topology) -> Iterator[Finding]:
    """Reject a VIP. A private network delivers only to addresses from its own DHCP, and limits gratuitous ARP."""
    if topology.network.vip:
        message = "cannot fail over on Scaleway, where a private network binds each address to one Instance"
        hint = "move the address to apiServer.loadBalancers, and set platform.loadBalancer: LB-S"
        yield Finding.at(("network", "vip"), topology.network.vip, message, hint)


def check_adopted_instances(topology: Topology) -> Iterator[Finding]:
    """Require an imported Instance to name its existing network and volumes, because new ones would be attached."""
    settings = _settings(topology)
    for index, node in _nodes(topology):
        if node.adopt and settings.makes_a_network:
            message = f"is required to adopt {node.name}, which is in an existing network"
            hint = "set it to that network, or set platform.foundation to the network's foundation"
            yield Finding.at(("platform", "privateNetwork"), NOTHING, message, hint)
        for _, key_path, volume in volume_entries(node):
            if node.adopt and volume.adopt is None:
                message = f"is required to adopt {node.name} unchanged, or a new volume would be attached"
                hint = "set the existing volume's ID (`scw block volume list`), or add the volume later"
                yield Finding.at(("nodes", index, *key_path, "adopt"), NOTHING, message, hint)


def check_single_network(topology: Topology) -> Iterator[Finding]:
    """Require all Instances to be in one private network."""
    hint = "put all Instances in one network"
    count = sum(network.version == 4 for network in topology.network.nodes)
    if count > 1:
        message = f"has {count} networks, but all Instances are in one private network"
        yield Finding.at(("network", "nodes"), NOTHING, message, hint)
    for name, zone in topology.zones.items():
        if zone.network is not None and zone.network not in topology.network.nodes:
            message = f"is a separate network for {name}, but all Instances are in one private network"
            yield Finding.at(("zones", name, "network"), zone.network, message, hint)


def check_zone_names(topology: Topology) -> Iterator[Finding]:
    """Warn about a zone that is no Scaleway zone of the region. It is only a label, and separates no failures."""
    settings = _settings(topology)
    for name in topology.zones:
        if name in settings.zones or not topology.nodes_in(name):
            continue
        problem = "is not a Scaleway zone"
        if is_zone_name(name) and region_of(name) != settings.region:
            problem = f"is outside {settings.region}, the region of the private network"
        message = f"{problem}, so it is only a label: its Instances are created in {settings.zone} and fail with it"
        yield Finding.at(("zones", name), NOTHING, message, f"name the zones after {join_names(settings.zones)}")


def check_zonal_services(topology: Topology) -> Iterator[Finding]:
    """Warn about what a cluster in several zones loses with `platform.zone`: its gateway and its load balancer."""
    settings = _settings(topology)
    if len({settings.zone_of(node) for node in topology.nodes}) < 2:
        return
    gateway = "the public gateway" if settings.makes_a_network else "a public gateway in that zone"
    losses = [f"{gateway}, without which no node reaches the Internet or pulls images, and no port is forwarded"]
    if settings.load_balancer:
        effect = "clients must use the address of a control plane node"
        if topology.workers and not topology.network.discovery:
            effect += ", and workers lose the Kubernetes API because network.discovery is false"
        losses.append(f"the load balancer, so {effect}")
    message = f"takes more than its nodes with it if it fails: {'; and '.join(losses)}"
    yield Finding.at(("platform", "zone"), settings.zone, message, "see docs/how-to/scaleway.md#lose-a-zone")


def check_gateway_ip(topology: Topology) -> Iterator[Finding]:
    """Require a gateway IP for a new network, and reject a gateway IP or VPC for an existing one."""
    settings = _settings(topology)
    ip, path = settings.gateway.ip, ("platform", "gateway", "ip")
    if settings.makes_a_network:
        if ip is None:
            message = "is required to create the gateway, without which the new network cannot reach the Image Factory"
            hint = "set the address's ID (`scw vpc-gw ip list`), or set platform.foundation or platform.privateNetwork"
            yield Finding.at(path, NOTHING, message, hint)
        return
    source = "foundation" if settings.foundation else "privateNetwork"
    message = f"applies only to a new network, but platform.{source} names an existing one"
    for key_path, value in ((path, ip), (("platform", "vpc"), settings.vpc)):
        if value is not None:
            yield Finding.at(key_path, value, message, "remove one of them")


def check_gateway_zone(topology: Topology) -> Iterator[Finding]:
    """Reject a new gateway in a zone where Scaleway offers none."""
    settings = _settings(topology)
    if settings.makes_a_network:
        yield from check_offers_gateways(("platform", "zone"), settings.zone)


def check_offers_gateways(path: Path, zone: str) -> Iterator[Finding]:
    """Report a zone without Public Gateways."""
    if others := _ZONES_WITHOUT_GATEWAY.get(zone):
        hint = f"use {others}, and reserve the gateway's address there; a node can still have `zone: {zone}`"
        yield Finding.at(path, zone, "has no Public Gateways", hint)


def check_network_source(topology: Topology) -> Iterator[Finding]:
    """Reject a private network together with a foundation, which already provides one."""
    settings = _settings(topology)
    if settings.foundation and settings.private_network:
        message = f"conflicts with the foundation {settings.foundation}, which provides the private network"
        path = ("platform", "privateNetwork")
        yield Finding.at(path, settings.private_network, message, "remove one of them")


def check_gateway_id(topology: Topology) -> Iterator[Finding]:
    """Require the gateway ID for permanent port forwards, which are resources. Temporary ones find it by address."""
    settings = _settings(topology)
    if settings.port_forward_mode is True and settings.private_network and settings.gateway.id is None:
        message = "is required to keep ports open on an existing gateway"
        hint = "set it (`scw vpc-gw gateway list`), or set platform.talosApi.open: during-up"
        yield Finding.at(("platform", "gateway", "id"), NOTHING, message, hint)


def check_public_sources(topology: Topology) -> Iterator[Finding]:
    """Warn if the firewall admits only private addresses, which no client of a port forward has."""
    if not (_settings(topology).port_forward_mode and topology.firewall):
        return
    sources = [source for source in topology.firewall.talos_api if isinstance(source, IPv4Network)]
    if all(any(map(source.subnet_of, PRIVATE_RANGES)) for source in sources):
        message = "has no public IPv4 address, so no node answers on its port forward"
        hint = "add the address that this computer has on the Internet, as ADDRESS/32"
        yield Finding.at(("firewall", "talosApi"), NOTHING, message, hint)


def check_kubernetes_forward(topology: Topology) -> Iterator[Finding]:
    """Warn that `kubernetesApi.open` opens no port without the other port forwards."""
    settings = _settings(topology)
    if settings.kubernetes_api.open and not settings.port_forward_mode:
        message = "opens no port while platform.talosApi.open is false"
        hint = "set that to during-up, or remove this key"
        yield Finding.at(("platform", "kubernetesApi", "open"), True, message, hint)


def check_metadata_image(topology: Topology) -> Iterator[Finding]:
    """Warn about Talos's `scaleway` platform, whose metadata service an Instance without a public address lacks."""
    message = "makes a new Instance wait for the metadata service, which it cannot reach without a public address"
    if _settings(topology).boot_image == "scaleway":
        hint = "remove it: new Instances then get the nocloud image, and existing ones keep theirs"
        yield Finding.at(("platform", "bootImage"), "scaleway", message, hint)
    for name, image in topology.images.items():
        for index, argument in enumerate(image.extra_kernel_args):
            if argument == "talos.platform=scaleway":
                yield Finding.at(("images", name, "extraKernelArgs", index), argument, message, "remove it")


def check_gateway_private_address(topology: Topology) -> Iterator[Finding]:
    """Require a private address for a new gateway, so that it is reserved before any Instance can take it."""
    if _settings(topology).makes_a_network and topology.network.gateway is None:
        message = "is required as the public gateway's address in the private network"
        yield Finding.at(("network", "gateway"), NOTHING, message, "use a free address, such as 172.16.20.2")


def check_private_load_balancer_address(topology: Topology) -> Iterator[Finding]:
    """Require one address for a new load balancer, because the API server certificate needs it in advance."""
    count = len(load_balancer_addresses(topology))
    if _settings(topology).load_balancer and count != 1:
        message = f"has {count or 'no'} addresses in network.nodes, but platform.loadBalancer needs exactly one"
        yield Finding.at(("apiServer", "loadBalancers"), NOTHING, message, "list one free address")


def check_reserved_addresses(topology: Topology) -> Iterator[Finding]:
    """Reject the first two and last two addresses of a private network, which Scaleway reserves."""
    gateway = topology.network.gateway
    for path, address in ((("network", "gateway"), gateway), *addresses_to_reserve(topology)):
        network = topology.network.network_of(address) if address else None
        if address and isinstance(network, IPv4Network):
            yield from check_not_reserved(path, address, network)


def check_not_reserved(path: Path, address: IPv4Address, network: IPv4Network) -> Iterator[Finding]:
    """Report an address that Scaleway reserves in a private network."""
    offset = int(address) - int(network.network_address)
    if offset < _RESERVED_PER_END or offset >= network.num_addresses - _RESERVED_PER_END:
        first, last = network.network_address + _RESERVED_PER_END, network.broadcast_address - _RESERVED_PER_END
        message = f"is not available: Scaleway reserves the first two and last two addresses of {network}"
        yield Finding.at(path, address, message, f"use an address from {first} to {last}")


def addresses_to_reserve(topology: Topology) -> Iterator[tuple[Path, IPv4Address]]:
    """Yield the addresses to reserve for load balancers and nodes, with their paths."""
    for index, address in enumerate(topology.api_server.load_balancers):
        if isinstance(address, IPv4Address):
            yield ("apiServer", "loadBalancers", index), address
    for index, node in _nodes(topology):
        if isinstance(node.address, IPv4Address):
            yield ("nodes", index, "address"), node.address


def check_no_secure_boot(topology: Topology) -> Iterator[Finding]:
    """Reject Secure Boot images, because Instances boot without Secure Boot."""
    for name, image in topology.images.items():
        if image.secure_boot:
            message = "is not supported on Scaleway, for which the Image Factory signs no image"
            yield Finding.at(("images", name, "secureBoot"), True, message, "remove it")


def check_block_volume_sizes(topology: Topology) -> Iterator[Finding]:
    """Require an Instance's volumes to differ in size, because device names depend on the attach order."""
    for index, node in _nodes(topology):
        by_size = {node.ephemeral.size: "ephemeral"} if node.ephemeral else {}
        for name, volume in node.volumes.items():
            if volume.size in by_size:
                message = f"GB is also the size of {by_size[volume.size]}, and Talos identifies volumes by size"
                path = ("nodes", index, "volumes", name, "size")
                yield Finding.at(path, volume.size, message, f"use another size, such as {volume.size + 1}")
            by_size.setdefault(volume.size, name)


def check_volume_count(topology: Topology) -> Iterator[Finding]:
    """Reject more volumes than Scaleway attaches to an Instance."""
    for index, node in _nodes(topology):
        if (count := len(volume_entries(node))) > MAX_VOLUMES:
            message = f"gives {node.name} {count} volumes besides its root volume, but Scaleway attaches {MAX_VOLUMES}"
            yield Finding.at(("nodes", index, "volumes"), NOTHING, message, "use fewer, larger volumes")


def check_volume_names(topology: Topology) -> Iterator[Finding]:
    """Require each volume to have its own name at Scaleway, which is the node's name followed by the volume's key."""
    owners: dict[str, str] = {}
    for index, node in _nodes(topology):
        for name, key_path, _ in volume_entries(node):
            owner = f"{format_path(key_path)} of {node.name}"
            if owners.setdefault(name, owner) != owner:
                message = f"would be named {name} at Scaleway, like {owners[name]}"
                yield Finding.at(("nodes", index, *key_path), NOTHING, message, "rename the volume")


def import_obstacles(topology: Topology) -> Iterator[Finding]:
    """Yield each key that must name an existing resource before a lost state is rebuilt."""
    settings = _settings(topology)
    lookups: dict[Path, str] = {}
    if settings.makes_a_network:
        lookups["platform", "privateNetwork"] = f"the ID from `scw vpc private-network list name={topology.name}`"
    for _, node in _nodes(topology):
        location = topology.place_of(node)
        if not node.adopt:
            lookups[*location, "adopt"] = (
                f"`id` from `scw instance server list name={node.name}`, `privateNic` from"
                " `scw instance private-nic list server-id=ID` and `address` from `scw ipam ip list`"
            )
        for name, key_path, volume in volume_entries(node):
            if not volume.adopt:
                lookups[*location, *key_path, "adopt"] = f"the ID from `scw block volume list name={name}`"
    yield from missing_ids(lookups)
    if settings.load_balancer:
        yield not_importable("loadBalancer")
    if settings.port_forward_mode is True:
        hint = "set it to during-up until the state is rebuilt"
        yield Finding.at(("platform", "talosApi", "open"), True, "would create the existing PAT rules again", hint)
