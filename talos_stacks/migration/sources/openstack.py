"""Convert OpenStack servers in an OpenTofu state to stack file settings that adopt them."""

from collections.abc import Sequence
from typing import Any

from talos_stacks.migration.shapes import Shape, list_of, record
from talos_stacks.migration.sources.attributes import (
    Attributes,
    first_block,
    first_ipv4,
    instances_of,
    subnet_with,
    volumes_blank,
    without_none,
)
from talos_stacks.migration.talos import Machine, VirtualMachine
from talos_stacks.migration.yaml_writer import Blank

KIND = "openstack_compute_instance_v2"
SHAPES: dict[str, Shape] = {
    KIND: record(network=list_of(dict), block_device=list_of(dict)),
    "openstack_networking_port_v2": record(all_fixed_ips=list_of(str), fixed_ip=list_of(record(subnet_id=str))),
    "openstack_networking_subnet_v2": record(id=str),
    "openstack_compute_volume_attach_v2": record(volume_id=str),
}
_URL = Blank("the URL of the identity service, such as https://cloud.example.net:5000/v3", "https://fill-in:5000/v3")
_UNKNOWN = "0" * 32
_CREDENTIAL = Blank("the id of an application credential, or set platform.user instead", _UNKNOWN)
_NETWORK = Blank("the id of the servers' network, as `openstack network list` shows it", _UNKNOWN)
_RANGE = Blank("a list with the range of the servers' subnet, as `openstack subnet list` shows it")
_SIZE = Blank("the size of its boot volume in GiB", 10)
_SUBNET = Blank("the id of the servers' subnet, as `openstack subnet list` shows it", _UNKNOWN)


def virtual(machine: Machine, resources: Sequence[Attributes]) -> VirtualMachine | None:
    """Return the settings for the server with a machine's name or address, or None if there is none."""
    address = str(machine.address)
    servers = instances_of(KIND, resources)
    server = next(
        (item for item in servers if item["name"] == machine.name or item.get("access_ip_v4") == address), None
    )
    if server is None:
        return None
    nics = (item for item in server.get("network", ()) if item.get("fixed_ip_v4") == address)
    nic: Attributes = next(nics, {})
    ports = instances_of("openstack_networking_port_v2", resources)
    port = next((item for item in ports if address in (item.get("all_fixed_ips") or ())), {})
    subnet = next((item["subnet_id"] for item in port.get("fixed_ip") or () if item.get("subnet_id")), None)
    subnets = instances_of("openstack_networking_subnet_v2", resources)
    if subnet:
        own = next((item for item in subnets if item["id"] == subnet), {})
    else:  # Nova created the port, so the state lacks it.
        attached_to = (item for item in subnets if item.get("network_id") == nic.get("uuid"))
        own = next((item for item in attached_to if subnet_with(machine.address, [item.get("cidr")])), {})
        subnet = own.get("id")
    vip_port = next((item for item in ports if machine.vip in (item.get("all_fixed_ips") or ())), {})
    platform = {
        "kind": "openstack",
        "authUrl": _URL,
        "region": server.get("region"),
        "applicationCredential": _CREDENTIAL,
        "network": {"id": port.get("network_id") or nic.get("uuid") or _NETWORK, "subnet": subnet or _SUBNET},
        "vipPort": vip_port.get("id"),
    }
    attached = instances_of("openstack_compute_volume_attach_v2", resources)
    lookup = f"openstack port list --server {server['id']}"
    port_blank = Blank(f"the id of its port, as `{lookup}` shows it", server["id"])  # No two servers may share a port.
    node = {
        "flavor": server["flavor_name"],
        "availabilityZone": server.get("availability_zone"),
        "bootVolume": _boot_volume(server),
        "volumes": volumes_blank(item["volume_id"] for item in attached if item["instance_id"] == server["id"]),
        "adopt": server["id"],
        "port": port.get("id") or nic.get("port") or port_blank,
    }
    return VirtualMachine(
        without_none(platform),
        without_none(node),
        without_none({"vip": machine.vip if vip_port else None}),
        name=str(server["name"]),
        subnet=subnet_with(machine.address, [own.get("cidr")]) or _RANGE,
        gateway=first_ipv4(own.get("gateway_ip")),
    )


def _boot_volume(server: Attributes) -> dict[str, Any] | None:
    """Return a server's boot volume. Its type is omitted, because it is not read when a server is adopted."""
    boot = first_block(server, "block_device")
    return {"size": boot.get("volume_size") or _SIZE} if boot.get("destination_type") == "volume" else None
