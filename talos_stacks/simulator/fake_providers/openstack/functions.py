"""The provider's functions for flavors, availability zones, images and ports."""

from collections.abc import Callable, Mapping

from talos_stacks.simulator.fake_providers.cloud import Cloud
from talos_stacks.simulator.fake_providers.openstack.port import describe_port
from talos_stacks.simulator.fake_providers.openstack.resource import PROJECT
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.values import Properties

MISSING = "unknown"
"""The prefix of the flavors and zones that do not exist. The lab cannot know which ones the real cloud has."""


def find_flavor(name: str) -> Properties:
    """Return a flavor. Its root disk has 64 GiB, unless its name ends like ``diskless`` or ``disk80``."""
    if name.startswith(MISSING):
        raise ProviderError(f"Unable to find flavor with name {name}")
    disk = name.rpartition("disk")[2]
    if "disk" in name and disk.isdigit():
        return {"name": name, "disk": int(disk)}
    return {"name": name, "disk": 0 if name.endswith("diskless") else 64}


def functions(cloud: Cloud) -> Mapping[str, Callable[[Properties], Properties]]:
    """Return the functions by token. Their errors are those of the provider's data sources."""

    def get_flavor(arguments: Properties) -> Properties:
        try:
            return arguments | find_flavor(arguments["name"])
        except ProviderError:
            raise ProviderError("Your query returned no results. Please change your search criteria") from None

    def get_zones(arguments: Properties) -> Properties:
        with cloud.transaction() as inventory:
            named = [entry["name"] for entry in inventory.values() if entry["kind"] == "zone"]
        names = sorted({"nova", *(name for name in named if not name.startswith(MISSING))})
        return {**arguments, "names": names, "state": "available"}

    def get_port(arguments: Properties) -> Properties:
        with cloud.transaction() as inventory:
            if get(inventory, arguments["portId"], "kind") != "port":
                raise ProviderError("No openstack_networking_port_v2 found")
            port = describe_port(arguments["portId"], inventory)
        fixed = {"adminStateUp": True, "bindings": [{"vnicType": "normal"}], "projectId": PROJECT, "tenantId": PROJECT}
        return {**arguments, **fixed, **port, "id": arguments["portId"]}

    def get_image_ids(arguments: Properties) -> Properties:
        with cloud.transaction() as inventory:
            images = {key: entry["name"] for key, entry in inventory.items() if entry["kind"] == "image"}
        ids = [key for key, name in images.items() if name == arguments["name"]]
        return {**arguments, "ids": ids, "sort": "name:asc"}

    return {
        "openstack:compute/getFlavor:getFlavor": get_flavor,
        "openstack:compute/getAvailabilityZones:getAvailabilityZones": get_zones,
        "openstack:images/getImageIds:getImageIds": get_image_ids,
        "openstack:networking/getPort:getPort": get_port,
    }
