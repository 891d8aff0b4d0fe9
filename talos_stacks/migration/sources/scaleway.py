"""Convert Scaleway Instances in an OpenTofu state to stack file settings that adopt them."""

from collections.abc import Iterator, Sequence

from talos_stacks.migration.shapes import Required, Shape, list_of, record
from talos_stacks.migration.sources.attributes import (
    Attributes,
    first_block,
    instances_of,
    subnet_with,
    volumes_blank,
    without_none,
)
from talos_stacks.migration.talos import Machine, VirtualMachine
from talos_stacks.migration.yaml_writer import Blank

KIND = "scaleway_instance_server"
SHAPES: dict[str, Shape] = {
    KIND: record(
        id=str,
        private_network=list_of(record(pn_id=str, pnic_id=str)),
        private_ips=list_of(record(id=Required(str), address=Required(str))),
        additional_volume_ids=list_of(str),
        root_volume=list_of(dict),
    ),
    "scaleway_instance_private_nic": record(id=str, server_id=str, private_network_id=str),
    "scaleway_ipam_ip": record(id=str, address=str),
    "scaleway_vpc_private_network": record(id=str, ipv4_subnet=list_of(dict)),
}
_UNKNOWN = "00000000-0000-0000-0000-000000000000"
_GATEWAY = Blank("the public address of the network's gateway, as `scw vpc-gw gateway list` shows it", "192.0.2.1")
_NETWORK = Blank("the id of its private network, as `scw vpc private-network list` shows it", _UNKNOWN)
_RANGE = Blank("a list with the IPv4 range of the private network, as `scw vpc private-network list` shows it")
_SIZE = Blank("the size of its root volume in GB", 20)
_NIC = Blank("the id of its private NIC, as `scw instance private-nic list` shows it", _UNKNOWN)
_ADDRESS = Blank("the id of its address in the private network, as `scw ipam ip list` shows it", _UNKNOWN)


def virtual(machine: Machine, resources: Sequence[Attributes]) -> VirtualMachine | None:
    """Return the settings for the Instance with a machine's name or address, or None if there is none."""
    address = str(machine.address)
    nics = {item["server_id"]: item for item in instances_of("scaleway_instance_private_nic", resources)}
    servers = instances_of(KIND, resources)
    server = next((item for item in servers if item["name"] == machine.name or address in _addresses(item)), None)
    if server is None:
        return None
    inline_nic, nic = first_block(server, "private_network"), nics.get(server["id"], {})
    reserved = {item["address"]: item["id"] for item in instances_of("scaleway_ipam_ip", resources)}
    gateways = instances_of("scaleway_vpc_public_gateway_ip", resources)
    root = first_block(server, "root_volume")
    network = _bare_id(nic.get("private_network_id") or inline_nic.get("pn_id"))
    platform = {
        "kind": "scaleway",
        "project": server["project_id"],
        "zone": server["zone"],
        "privateNetwork": network or _NETWORK,
        "gateway": {"address": gateways[0]["address"] if len(gateways) == 1 else _GATEWAY},
    }
    node = {
        "type": server["type"],
        "rootVolume": without_none({"size": root.get("size_in_gb") or _SIZE, "type": root.get("volume_type")}),
        "volumes": volumes_blank(map(_bare_id, server.get("additional_volume_ids") or ())),
        "adopt": {
            "id": _bare_id(server["id"]),
            "privateNic": _bare_id(nic.get("id") or inline_nic.get("pnic_id")) or _NIC,
            "address": _bare_id(reserved.get(address) or _addresses(server).get(address)) or _ADDRESS,
        },
    }
    subnet = subnet_with(machine.address, _ranges(network, address, resources)) or _RANGE
    return VirtualMachine(without_none(platform), without_none(node), name=str(server["name"]), subnet=subnet)


def _ranges(network: str, address: str, resources: Sequence[Attributes]) -> Iterator[object]:
    """Yield the range of a private network, as its own resource and the reservation of an address have it."""
    for item in instances_of("scaleway_vpc_private_network", resources):
        if _bare_id(item.get("id")) == network:
            yield first_block(item, "ipv4_subnet").get("subnet")
    for item in instances_of("scaleway_ipam_ip", resources):
        if item["address"] == address:
            yield item.get("address_cidr")


def _addresses(server: Attributes) -> dict[str, str]:
    """Return the ids of a server's private addresses, by address."""
    return {item["address"]: item["id"] for item in server.get("private_ips") or ()}


def _bare_id(resource_id: str | None) -> str:
    """Return an id without its zone or region prefix."""
    return (resource_id or "").rpartition("/")[2]
