"""Convert the fake provider's inventory to the objects of Scaleway's API, with the fields that the program reads."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.scaleway.resource import derived_uuid, uuid_of
from talos_stacks.simulator.fake_providers.scaleway.server_types import TYPES, find_type

KINDS = {"ips": "address", "snapshots": "snapshot", "images": "image", "servers": "server", "volumes": "volume"}
"""Maps the API's collection names to the kinds in the inventory."""
_GIB = 2**30


def describe(resource_id: str, inventory: Inventory) -> dict[str, Any]:
    """Return the API object of a resource of one of the ``KINDS``."""
    entry, is_used = inventory[resource_id], bool(dependents(inventory, resource_id))
    common = {"id": uuid_of(resource_id), "tags": entry.get("tags", [])}
    match entry["kind"]:
        case "address":
            prefix = inventory[entry["network"]]["cidr"].partition("/")[2]
            holders = [{"id": uuid_of(key)} for key, other in inventory.items() if resource_id in other["uses"]]
            return {**common, "address": f"{entry['address']}/{prefix}", "resource": holders[0] if holders else None}
        case "server":
            return {**common, **_server(resource_id, inventory)}
        case "volume":
            return {**common, "name": entry["name"], "status": "in_use" if is_used else "available"}
    return {**common, "name": entry["name"]}


def _server(server_id: str, inventory: Inventory) -> dict[str, Any]:
    entry = inventory[server_id]
    root, image = derived_uuid(server_id, "root"), entry["state"].get("image")
    volumes = [root, *entry["state"].get("additionalVolumeIds", ())]
    return {
        "name": entry["name"],
        "tags": entry["state"].get("tags", []),
        "state": "stopped" if entry.get("stopped") else "running",
        "protected": entry["state"].get("protected", False),
        "image": {"id": uuid_of(image), "name": inventory[image]["name"]} if image in inventory else None,
        "volumes": {str(slot): {"id": uuid_of(volume)} for slot, volume in enumerate(volumes)},
        "private_nics": [
            {"id": uuid_of(nic_id), "private_network_id": uuid_of(nic["state"]["privateNetworkId"])}
            for nic_id, nic in inventory.items()
            if nic["kind"] == "network card" and server_id in nic["uses"]
        ],
    }


def offers(cluster: object) -> dict[str, dict[str, Any]]:
    """Return the Instance types by name: those that the lab knows, and those of other families in a topology."""
    types = ((name, find_type(name)) for name in (*TYPES, *_type_values(cluster)))
    return {
        name: {"arch": offer.architecture, "ncpus": offer.cpus, "ram": offer.memory * _GIB}
        for name, offer in types
        if offer
    }


def _type_values(value: object) -> Iterator[str]:
    """Yield every ``type`` outside ``platform``, because nodes also inherit it from defaults."""
    if isinstance(value, dict):
        yield from [value["type"]] if isinstance(value.get("type"), str) else []
        value = [child for key, child in value.items() if key != "platform"]
    for child in value if isinstance(value, list) else ():
        yield from _type_values(child)
