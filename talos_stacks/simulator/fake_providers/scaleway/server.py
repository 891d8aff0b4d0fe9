"""Instances, placement groups and private NICs, which are attached to an Instance that is already running."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.difference import changed_properties
from talos_stacks.simulator.fake_providers.resource import ProviderError, get, warn
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.image import check_bootable
from talos_stacks.simulator.fake_providers.scaleway.network import attach, has_default_route
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

_GB = 10**9
_LOCAL = "l_ssd"


class PlacementGroup(CloudResource):
    """A placement group."""

    schema, kind = package.PLACEMENT_GROUP, "placement group"
    replaced_by = frozenset({"projectId", "zone"})

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store whether the policy is enforced."""
        return {"insists": planned.get("policyMode") == "enforced"}


class Server(CloudResource):
    """An Instance. It starts when it is created, but is unreachable until it has a private NIC."""

    schema, kind = package.SERVER, "server"
    references = (
        ("placementGroupId", "placement group"),
        ("additionalVolumeIds.*", "volume"),
        ("image", "image"),
    )
    weak_references = frozenset({"image", "placementGroupId"})
    importable = ("additionalVolumeIds", "image", "placementGroupId", "rootVolume", "tags", "type")
    replaced_by = frozenset({"privateNetworks", "projectId", "rootVolume", "zone"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject what the provider rejects, and what is not simulated."""
        failures = []
        if ("image" in inputs) == bool(get(inputs, "rootVolume", "volumeId")):
            failures.append(Failure("image", "image: set either image or rootVolume.volumeId"))
        if get(inputs, "rootVolume", "volumeType") == "b_ssd":
            failures.append(Failure("rootVolume", "rootVolume.volumeType: b_ssd volumes are not supported anymore"))
        for public in ("ipId", "ipIds", "enableDynamicIp", "privateNetworks"):
            if inputs.get(public):
                failures.append(Failure(public, f"{public}: the lab only simulates networking through a PrivateNic"))
        return failures

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """A new image replaces the Instance, and so does resizing a local root volume."""
        names = super().replacements(state, planned, changed)
        old, new = state["rootVolume"], planned["rootVolume"]
        if old.get("volumeType") == new.get("volumeType") != _LOCAL and "rootVolume" in names:
            names.remove("rootVolume")
        return [*names, *(["image"] if "image" in changed else [])]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the volumes and pick a host. A running Instance cannot change its placement group."""
        current, group = inventory.get(resource_id, {}), planned.get("placementGroupId")
        if current and current["group"] != group:
            raise ProviderError("instance must be stopped to change placement group")
        for volume in planned.get("additionalVolumeIds") or ():
            for other in dependents(inventory, volume, self.kind):
                if other is not current:
                    raise ProviderError(f"volume {inventory[volume]['name']} is already attached to {other['name']}")
        if not current:
            check_bootable(inventory[planned["image"]])
            self._check_free_host(group, inventory)
        root = get(planned, "rootVolume", "sizeInGb")
        if root < current.get("root", 0):
            raise ProviderError("a volume cannot be made smaller")
        volumes = [inventory[volume_id]["size"] for volume_id in planned.get("additionalVolumeIds") or ()]
        facts = current.get("facts") or inventory[planned["image"]]["facts"]
        return {"group": group, "root": root, "volumes": volumes, "facts": facts, "runs": current.get("runs", False)}

    def _check_free_host(self, group: str | None, inventory: Inventory) -> None:
        hosts, taken = self._cloud.limit("hosts"), sum(entry.get("group") == group for entry in inventory.values())
        if group and inventory[group]["insists"] and hosts is not None and taken >= hosts:
            raise ProviderError(f"placement group {inventory[group]['name']} cannot be respected: no host is free")

    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Drop ``image`` from the state if the image was deleted, so that it shows as changed."""
        current = await super().read(resource_id, state)
        gone = not self._cloud.exists(str(state.get("image")))
        return {name: value for name, value in current.items() if name != "image" or not gone} if current else None

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the Instance. A new type power-cycles it."""
        updated = await super().update(resource_id, state, planned, inputs)
        with self._cloud.transaction() as inventory:
            is_running = inventory[resource_id]["runs"]
        if is_running and "type" in changed_properties(state, planned):
            await self._cloud.machines.power(uuid_of(resource_id), "cycle")
        return updated

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Delete the Instance and its machine."""
        await super().delete(resource_id, state)
        await self._cloud.machines.delete(uuid_of(resource_id))


class PrivateNic(CloudResource):
    """A private NIC. Once it is attached, Talos gets its address by DHCP and becomes reachable."""

    schema, kind = package.PRIVATE_NIC, "network card"
    references = (
        ("serverId", "server"),
        ("privateNetworkId", "private network"),
        ("ipamIpIds.*", "address"),
    )
    replaced_by = frozenset({"ipIds", "ipamIpIds", "privateNetworkId", "serverId", "zone"})
    importable = ("privateNetworkId", "serverId")  # an import cannot read the reserved address
    computed = ("macAddress",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require one reserved address, because no certificate would cover an address that DHCP picks."""
        reservations = inputs.get("ipamIpIds")  # absent for an imported NIC
        if reservations and len(reservations) != 1:
            return [Failure("ipamIpIds", "ipamIpIds: the lab only simulates NICs with one reserved address")]
        return []

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the reserved address."""
        return {"address": attach(planned["ipamIpIds"][0], planned["privateNetworkId"], resource_id, inventory)}

    def outputs(self, resource_id: str, planned: Properties) -> Properties:
        """Assign a MAC address with Scaleway's prefix."""
        return {"macAddress": mac(resource_id)}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Attach the NIC, and create or power on the simulated machine."""
        resource_id, created = await super().create(planned, inputs)
        with self._cloud.transaction() as inventory:
            server, nic = inventory[planned["serverId"]], inventory[resource_id]
            is_running, routed = server["runs"], has_default_route(planned["privateNetworkId"], inventory)
            server["runs"] = routed
        if not routed:
            await warn(f"server {server['name']} cannot reach a registry: no gateway pushes its default route")
        elif is_running:
            await self._cloud.machines.power(uuid_of(planned["serverId"]), "on")
        else:
            await self._cloud.machines.create(_hardware(planned["serverId"], server, nic["address"], resource_id))
        return resource_id, created

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Detach the NIC, which makes the machine unreachable."""
        with self._cloud.transaction() as inventory:
            is_running = inventory.get(state["serverId"], {}).get("runs")
        await super().delete(resource_id, state)
        if is_running:
            await self._cloud.machines.power(uuid_of(state["serverId"]), "off")


def _hardware(resource_id: str, server: dict[str, Any], address: str, nic: str) -> dict[str, Any]:
    """Return the hardware description of an Instance."""
    sizes = [server["root"], *server["volumes"]]
    return {
        "uuid": uuid_of(resource_id),
        "name": server["name"],
        "address": address,
        "platform": "scaleway",
        "zone": resource_id.rpartition("/")[0],
        "disks": [
            {"name": f"/dev/sd{letter}", "size": size * _GB} for letter, size in zip("abcdefgh", sizes, strict=False)
        ],
        "mac": mac(nic),
        "talos_version": server["facts"]["version"],
        "schematic": server["facts"]["schematic"],
    }


def uuid_of(resource_id: str) -> str:
    """Return an id without its zone."""
    return resource_id.rpartition("/")[2]


def mac(resource_id: str) -> str:
    """Return a NIC's MAC address."""
    return "02:00:00:" + ":".join(uuid_of(resource_id)[index : index + 2] for index in (0, 2, 4))
