"""Instances of Scaleway in a state of OpenTofu, as the stack that adopts them has them."""

from collections.abc import Sequence

from talos_stacks.cli.import_.attributes import Attributes, each_of, first, said, volumes
from talos_stacks.migration.talos import Machine, Virtual
from talos_stacks.migration.yaml_writer import Blank

KIND = "scaleway_instance_server"
_UNKNOWN = "00000000-0000-0000-0000-000000000000"
_GATEWAY = Blank("the public address of the network's gateway, as `scw vpc-gw gateway list` shows it", "192.0.2.1")
_NETWORK = Blank("the id of its private network, as `scw vpc private-network list` shows it", _UNKNOWN)
_CARD = Blank("the id of its network card, as `scw instance private-nic list` shows it", _UNKNOWN)
_ADDRESS = Blank("the id of its address in the private network, as `scw ipam ip list` shows it", _UNKNOWN)


def virtual(machine: Machine, resources: Sequence[Attributes]) -> Virtual | None:
    """Return what a stack file says of the Instance that a machine is, by its name or address; None without one."""
    address = str(machine.address)
    cards = {each["server_id"]: each for each in each_of("scaleway_instance_private_nic", resources)}
    servers = each_of(KIND, resources)
    found = next((each for each in servers if each["name"] == machine.name or address in _addresses(each)), None)
    if found is None:
        return None
    own, card = first(found, "private_network"), cards.get(found["id"], {})
    reserved = {each["address"]: each["id"] for each in each_of("scaleway_ipam_ip", resources)}
    gateways = each_of("scaleway_vpc_public_gateway_ip", resources)
    root = first(found, "root_volume")
    platform = {
        "kind": "scaleway",
        "project": found["project_id"],
        "zone": found["zone"],
        "privateNetwork": _plain(card.get("private_network_id") or own.get("pn_id")) or _NETWORK,
        "gateway": {"address": gateways[0]["address"] if len(gateways) == 1 else _GATEWAY},
    }
    node = {
        "type": found["type"],
        "rootVolume": {"size": root["size_in_gb"], "type": root["volume_type"]},
        "volumes": volumes(map(_plain, found.get("additional_volume_ids") or ())),
        "adopt": {
            "id": _plain(found["id"]),
            "privateNic": _plain(card.get("id") or own.get("pnic_id")) or _CARD,
            "address": _plain(reserved.get(address) or _addresses(found).get(address)) or _ADDRESS,
        },
    }
    return Virtual(said(platform), said(node))


def _addresses(server: Attributes) -> dict[str, str]:
    """Return the ids of its addresses in private networks."""
    return {each["address"]: each["id"] for each in server.get("private_ips") or ()}


def _plain(identity: str | None) -> str:
    """Return an id without its zone or region."""
    return (identity or "").rpartition("/")[2]
