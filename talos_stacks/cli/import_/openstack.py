"""Servers of OpenStack in a state of OpenTofu, as the stack that adopts them has them."""

from collections.abc import Sequence
from ipaddress import IPv4Network
from typing import Any

from talos_stacks.cli.import_.attributes import Attributes, each_of, first, said, volumes
from talos_stacks.migration.talos import Machine, Virtual
from talos_stacks.migration.yaml_writer import Blank

KIND = "openstack_compute_instance_v2"
_URL = Blank("the URL of the identity service, such as https://cloud.example.net:5000/v3", "https://fill-in:5000/v3")
_UNKNOWN = "0" * 32
_WHO = Blank("the id of an application credential, or platform.user in its place", _UNKNOWN)
_NETWORK = Blank("the id of the servers' network, as `openstack network list` shows it", _UNKNOWN)
_SIZE = Blank("the size in GiB of the volume that it boots from", 10)
_SUBNET = Blank("the id of the servers' subnet, as `openstack subnet list` shows it", _UNKNOWN)


def virtual(machine: Machine, resources: Sequence[Attributes]) -> Virtual | None:
    """Return what a stack file says of the server that a machine is, by its name or address; None without one."""
    address = str(machine.address)
    servers = each_of(KIND, resources)
    found = next((each for each in servers if each["name"] == machine.name or each["access_ip_v4"] == address), None)
    if found is None:
        return None
    cards = (each for each in found["network"] if each.get("fixed_ip_v4") == address)
    card: Attributes = next(cards, {})
    ports = each_of("openstack_networking_port_v2", resources)
    port = next((each for each in ports if address in (each.get("all_fixed_ips") or ())), {})
    subnet = next((each["subnet_id"] for each in port.get("fixed_ip") or () if each.get("subnet_id")), None)
    subnets = {each["id"]: each for each in each_of("openstack_networking_subnet_v2", resources)}
    around = IPv4Network((address, 24), strict=False)
    gateway = subnets.get(subnet, {}).get("gateway_ip") or Blank("the gateway of the subnet", str(around[1]))
    keeps_vip = next((each for each in ports if machine.vip in (each.get("all_fixed_ips") or ())), {})
    platform = {
        "kind": "openstack",
        "authUrl": _URL,
        "region": found["region"],
        "applicationCredential": _WHO,
        "network": {"id": port.get("network_id") or card.get("uuid") or _NETWORK, "subnet": subnet or _SUBNET},
        "vipPort": keeps_vip.get("id"),
    }
    attached = each_of("openstack_compute_volume_attach_v2", resources)
    unnamed = Blank(f"the id of its port, as `openstack port list --server {found['id']}` shows it", _UNKNOWN)
    node = {
        "flavor": found["flavor_name"],
        "availabilityZone": found.get("availability_zone"),
        "bootVolume": _boot_volume(found),
        "volumes": volumes(each["volume_id"] for each in attached if each["instance_id"] == found["id"]),
        "adopt": found["id"],
        "port": port.get("id") or card.get("port") or unnamed,
    }
    return Virtual(said(platform), said(node), said({"gateway": gateway, "vip": machine.vip if keeps_vip else None}))


def _boot_volume(server: Attributes) -> dict[str, Any] | None:
    """Return the volume that a server boots from, without its type, which is not read when a server is adopted."""
    boot = first(server, "block_device")
    return {"size": boot.get("volume_size") or _SIZE} if boot.get("destination_type") == "volume" else None
