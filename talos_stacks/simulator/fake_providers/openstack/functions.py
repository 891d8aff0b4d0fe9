"""The provider's functions for flavors, availability zones and ports."""

from collections.abc import Callable, Mapping

from talos_stacks.simulator.fake_providers.cloud import Cloud
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.values import Properties

MISSING = "unknown"
"""The prefix of the flavors and zones that do not exist. The lab cannot know which ones the real cloud has."""


def find_flavor(name: str) -> Properties:
    """Return a flavor. One whose name ends in ``diskless`` has no root disk. Raises ProviderError."""
    if name.startswith(MISSING):
        raise ProviderError(f"Unable to find flavor with name {name}")
    return {"name": name, "disk": 0 if name.endswith("diskless") else 64}


def functions(cloud: Cloud) -> Mapping[str, Callable[[Properties], Properties]]:
    """Return the functions by token. Their errors are those of the provider's data sources."""

    def get_flavor(arguments: Properties) -> Properties:
        try:
            return find_flavor(arguments["name"])
        except ProviderError:
            raise ProviderError("Your query returned no results. Please change your search criteria") from None

    def get_zones(_: Properties) -> Properties:
        with cloud.transaction() as inventory:
            named = [entry["name"] for entry in inventory.values() if entry["kind"] == "zone"]
        return {"names": ["nova", *(name for name in named if not name.startswith(MISSING))]}

    def get_port(arguments: Properties) -> Properties:
        with cloud.transaction() as inventory:
            port = inventory.get(arguments["portId"], {})
            servers = [key for key, entry in inventory.items() if entry["kind"] == "server"]
            owner = next((key for key in servers if arguments["portId"] in inventory[key]["uses"]), "")
        if port.get("kind") != "port":
            raise ProviderError("No openstack_networking_port_v2 found")
        return {"allFixedIps": [port[key] for key in ("address", "second") if key in port], "deviceId": owner}

    return {
        "openstack:compute/getFlavor:getFlavor": get_flavor,
        "openstack:compute/getAvailabilityZones:getAvailabilityZones": get_zones,
        "openstack:networking/getPort:getPort": get_port,
    }
