"""Instances, with their placement groups, private NICs and block storage volumes.

The rules are those of internal/services/instance/server.go in terraform-provider-scaleway 2.79.0.
"""

import string
from typing import Any, override

from pulumiverse_scaleway import block, instance

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependent_ids, dependents
from talos_stacks.simulator.fake_providers.resource import PartialCreateError, ProviderError, get, warn
from talos_stacks.simulator.fake_providers.scaleway import resource
from talos_stacks.simulator.fake_providers.scaleway.cloud import check_type
from talos_stacks.simulator.fake_providers.scaleway.image import check_bootable
from talos_stacks.simulator.fake_providers.scaleway.network import attach, has_default_route, private_ips
from talos_stacks.simulator.fake_providers.scaleway.resource import PRIVATE_IPS, ScalewayResource, derived_uuid, uuid_of
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, changed_properties

_CAPACITY = 20

_GB = 10**9
_LOCAL = "l_ssd"
_VOLUMES = "additionalVolumeIds"
_PUBLIC_IP_OUTPUTS = ("address", "dynamic", "family", "gateway", "id", "netmask", "provisioningMode")
_PROTECTED = "server is protected"
_MAX_VOLUMES = 15  # besides the root volume, according to the Block Storage FAQ


class PlacementGroup(ScalewayResource):
    schema, kind = resource_schema(instance.PlacementGroup), "placement group"
    replaced_by = frozenset({"projectId", "zone"})
    constants = frozendict({"policyRespected": True})
    defaults = frozendict({"policyMode": "optional", "policyType": "max_availability"})
    enums = ("policyMode",)

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store whether the policy is enforced. It can change only while all Instances are off."""
        is_enforced = planned.get("policyMode") == "enforced"
        if running(inventory, resource_id) and is_enforced != inventory[resource_id]["insists"]:
            raise ProviderError("all Instances in a placement group must be powered off to change its policy")
        return {"insists": is_enforced}


def _check_room(group: str, inventory: Inventory) -> None:
    if sum(entry.get("group") == group for entry in inventory.values()) >= _CAPACITY:
        raise ProviderError(f"placement group {inventory[group]['name']} already has {_CAPACITY} Instances")


def running(inventory: Inventory, group: str | None = None) -> int:
    """Return the number of Instances that are powered on, optionally only those of one group."""
    servers = (entry for entry in inventory.values() if entry["kind"] == "server" and not entry.get("stopped"))
    return sum(group in (None, server["group"]) for server in servers)


class InstanceServer(ScalewayResource):
    """An Instance. It starts when it is created, but is unreachable until it has a private NIC."""

    schema, kind = resource_schema(instance.Server), "server"
    references = (("placementGroupId", "placement group"), ("additionalVolumeIds.*", "volume"))
    weak_references = frozenset({"placementGroupId"})
    replaced_by = frozenset({"privateNetworks", "projectId", "rootVolume", "zone"})
    defaults = frozendict({"bootType": "local", "rootVolume.deleteOnTermination": True})
    plan_defaults = frozendict({"replaceOnTypeChange": False})
    optional_computed = (
        *("privateIps", "publicIps", "securityGroupId", "state", "userData"),
        *(f"rootVolume.{name}" for name in ("name", "sbsIops", "volumeId")),
    )
    not_imported = (*PRIVATE_IPS, "ipIds", *(f"publicIps.{name}" for name in _PUBLIC_IP_OUTPUTS))
    enums = ("bootType",)

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        failures = []
        if ("image" in inputs) == bool(get(inputs, "rootVolume", "volumeId")):
            failures.append(Failure("image", "image: set either image or rootVolume.volumeId"))
        if get(inputs, "rootVolume", "volumeType") == "b_ssd":
            failures.append(Failure("rootVolume", "rootVolume.volumeType: b_ssd volumes are not supported anymore"))
        return failures

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Treat an Instance without ``state`` in its outputs as started. The real provider always stores it."""
        planned = await super().plan(state, inputs)
        if state is not None and "state" not in state and planned.get("state") == "started":
            return {name: value for name, value in planned.items() if name != "state"}
        return planned

    @override
    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """A new image replaces the Instance, and so does resizing a local root volume. A new type must take that."""
        names = super().replacements(state, planned, changed)
        old, new = state["rootVolume"], planned["rootVolume"]
        if "type" in changed:
            check_type(planned["type"], _local_size(state))
        if old.get("volumeType") == new.get("volumeType") != _LOCAL and "rootVolume" in names:
            names.remove("rootVolume")
        return [*names, *(["image"] if "image" in changed else [])]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the volumes. A running Instance cannot change its placement group."""
        current, group = inventory.get(resource_id, {}), planned.get("placementGroupId")
        attached = planned.get(_VOLUMES) or ()
        if current and current["group"] != group:
            raise ProviderError("instance must be stopped to change placement group")
        if len(attached) > _MAX_VOLUMES:
            raise ProviderError(f"an Instance cannot have more than {_MAX_VOLUMES + 1} volumes")
        for volume in attached:
            for other in dependents(inventory, volume, self.kind):
                if other is not current:
                    raise ProviderError(f"volume {inventory[volume]['name']} is already attached to {other['name']}")
        if not current:
            _check_new(planned, inventory)
        root = get(planned, "rootVolume", "sizeInGb")
        if root < current.get("root", 0):
            raise ProviderError("a volume cannot be made smaller")
        return {
            "group": group,
            "root": root,
            "facts": current.get("facts") or inventory[planned["image"]]["facts"],
            "runs": current.get("runs", False),
            "stopped": current.get("stopped", not current),
        }

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        """Describe the root volume, which is named after the image, and add the default security group."""
        zone, image = planned["zone"], inventory.get(planned.get("image", ""), {})
        root = {
            "name": f"{image.get('name')}_sbs_volume_0",
            "sbsIops": 5000,
            "volumeId": f"{zone}/{derived_uuid(resource_id, 'root')}",
        }
        return {
            "rootVolume": root | planned["rootVolume"],
            "securityGroupId": f"{zone}/{derived_uuid(zone, 'security group')}",
            "placementGroupPolicyRespected": bool(planned.get("placementGroupId")),
        }

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create the Instance, then power it on. If that fails, it stays in the cloud and in the state."""
        resource_id, created = await super().create(planned, inputs)
        try:
            await self._power_on(resource_id)
        except ProviderError as error:
            raise PartialCreateError(str(error), resource_id, created) from error
        return resource_id, self._observed(resource_id, created)

    @override
    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return the observed state. ``image`` stays if the image was deleted (``setServerState``)."""
        current = await super().read(resource_id, state)
        return current and self._observed(resource_id, current)

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Return the observed state. ``replaceOnTypeChange`` is not read, so an update always follows."""
        await super().import_resource(resource_id)
        return resource_id, self._observed(resource_id, self._reported(resource_id)) | {"replaceOnTypeChange": None}

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the Instance. It is powered on only if ``state`` changes, and power-cycled only for a new type."""
        changed = changed_properties(state, planned)
        if "state" in changed and planned["state"] == "started":
            await self._power_on(resource_id)
        if "rootVolume" in changed:  # The provider then sends the list too, which detaches all other volumes.
            state = state | {_VOLUMES: UNKNOWN}
        else:  # It sends no size, which may have grown since the state was read.
            root = {"rootVolume": self._reported(resource_id)["rootVolume"]}
            state = state | root
            planned = planned | root
        await super().update(resource_id, state, planned | {"type": state["type"]}, inputs)
        await self._cloud.update_disks(resource_id, describe_disks)
        if "userData" in changed:
            await self._cloud.machines.set_user_data(uuid_of(resource_id), _user_data(planned))
        if "type" in changed:
            await self._change_type(resource_id, planned)
        return self._observed(resource_id, planned | self._reported(resource_id))

    async def _change_type(self, resource_id: str, planned: Properties) -> None:
        """Stop the Instance, change its type and restore its power state. After a failure, it stays off."""
        with self._cloud.transaction() as inventory:
            entry = inventory[resource_id]
            old, new = (check_type(name, 0) for name in (entry["state"]["type"], planned["type"]))
            is_on, fits = entry["runs"] and not entry["stopped"], old.architecture == new.architecture
            if entry["state"].get("protected") and not entry["stopped"]:
                raise ProviderError(f"failed to stop server before changing server type: {_PROTECTED}")
            if fits:
                entry["state"]["type"] = planned["type"]
            stock = self._cloud.limit("stock")
            is_sold_out = is_on and stock is not None and running(inventory) > stock
            if is_sold_out or not fits:
                entry["stopped"] = True
        if is_on:
            await self._cloud.machines.power(uuid_of(resource_id), "off" if entry["stopped"] else "cycle")
        if not fits:
            raise ProviderError("failed to change server type server")
        if is_sold_out:
            raise ProviderError(f"resource {planned['type']} is out of stock")

    async def _power_on(self, resource_id: str) -> None:
        """Power the Instance on if a host is free. ``stock`` limits all Instances, and ``hosts`` an enforced group."""
        stock, hosts = self._cloud.limit("stock"), self._cloud.limit("hosts")
        with self._cloud.transaction() as inventory:
            entry = inventory.get(resource_id, {})
            if not entry.get("stopped"):
                return
            if stock is not None and running(inventory) >= stock:
                raise ProviderError(f"resource {entry['state']['type']} is out of stock")
            group = inventory.get(entry["group"], {})
            if group.get("insists") and hosts is not None and running(inventory, entry["group"]) >= hosts:
                raise ProviderError(f"placement group {group['name']} cannot be respected: no host is free")
            entry["stopped"] = False
        if entry["runs"]:
            await self._cloud.machines.power(uuid_of(resource_id), "on")

    @override
    def _reported(self, resource_id: str) -> Properties:
        """Leave out an image that was deleted."""
        state = super()._reported(resource_id)
        return {name: value for name, value in state.items() if name != "image" or self._cloud.exists(value)}

    def _observed(self, resource_id: str, state: Properties) -> Properties:
        """Return the state with the power state, addresses and volumes. The provider sorts their slots as text."""
        with self._cloud.transaction() as inventory:
            entry, nics = inventory[resource_id], dependents(inventory, resource_id, PrivateNic.kind)
        slots = {str(slot): volume for slot, volume in enumerate(entry["state"].get(_VOLUMES) or (), start=1)}
        observed = state | {"privateIps": [item for nic in nics for item in nic["state"].get("privateIps", ())]}
        if slots or _VOLUMES in state:
            observed[_VOLUMES] = [slots[slot] for slot in sorted(slots)]
        return observed | {"state": "stopped" if entry.get("stopped") else "started"}

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        if self._reported(resource_id).get("protected"):
            raise ProviderError(_PROTECTED)
        await super().delete(resource_id, state)
        await self._cloud.machines.delete(uuid_of(resource_id))


def _local_size(server: Properties) -> int:
    return int(server["rootVolume"]["sizeInGb"]) if get(server, "rootVolume", "volumeType") == _LOCAL else 0


def _user_data(server: Properties) -> str:
    """Return the value that Talos reads."""
    return str(get(server, "userData", "cloud-init") or "")


def _check_new(planned: Properties, inventory: Inventory) -> None:
    """Raise the errors that leave no Instance behind."""
    for public in ("ipId", "ipIds", "enableDynamicIp", "privateNetworks"):
        if planned.get(public):
            raise ProviderError(f"{public}: the lab only simulates networking through a PrivateNic")
    if planned.get("cloudInit"):
        raise ProviderError("cloudInit: the lab only simulates userData")
    server_type, image = check_type(planned["type"], _local_size(planned)), inventory.get(planned["image"])
    if image is None or not resource.is_visible(planned["image"], planned["zone"]):
        raise ProviderError(f"image: image {planned['image']} could not be found")
    check_bootable(image)
    if _local_size(planned):  # The root volume and the image must be of one kind (helpers_instance_block.go).
        raise ProviderError(f"image {image['name']} is on block storage, so the root volume cannot be {_LOCAL}")
    if image.get("architecture", server_type.architecture) != server_type.architecture:
        raise ProviderError(f"image {image['name']} is not for {server_type.architecture}")
    if group := planned.get("placementGroupId"):
        _check_room(group, inventory)


class PrivateNic(ScalewayResource):
    """A private NIC. Once it is attached, Talos gets its address by DHCP and becomes reachable."""

    schema, kind = resource_schema(instance.PrivateNic), "network card"
    references = (("serverId", "server"), ("privateNetworkId", "private network"), ("ipamIpIds.*", "address"))
    replaced_by = frozenset({"ipIds", "ipamIpIds", "privateNetworkId", "serverId", "zone"})
    computed = ("macAddress",)
    optional_computed = ("privateIps",)
    not_imported = PRIVATE_IPS
    unreadable = frozenset({"ipamIpIds"})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require one reserved address, because no certificate would cover an address that DHCP picks."""
        reservations = inputs.get("ipamIpIds")  # absent for an imported NIC
        if reservations and len(reservations) != 1:
            return [Failure("ipamIpIds", "ipamIpIds: the lab only simulates NICs with one reserved address")]
        return []

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"address": attach(planned["ipamIpIds"][0], planned["privateNetworkId"], resource_id, inventory)}

    @override
    def new_id(self, planned: Properties) -> str:
        return f"{planned['serverId']}/{uuid_of(super().new_id(planned))}"

    @override
    def assigned(self, resource_id: str, planned: Properties, inventory: Inventory) -> Properties:
        return {"macAddress": resource.mac(resource_id), "privateIps": private_ips(planned["ipamIpIds"], inventory)}

    @override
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
            await self._cloud.machines.create(_hardware(planned["serverId"], inventory, nic["address"], resource_id))
            if server["facts"]["platform"] == "scaleway":
                # Talos waits for the metadata API before maintenance mode. Scaleway's use-cloud-init.mdx says that
                # an Instance needs a public address for that, and the lab simulates none.
                await self._cloud.machines.set_connected(uuid_of(planned["serverId"]), is_connected=False)
                await warn(f"server {server['name']} waits for 169.254.42.42, which it cannot reach")
        if routed and server.get("stopped"):
            await self._cloud.machines.power(uuid_of(planned["serverId"]), "off")
        return resource_id, created

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        """Detach the NIC, which makes the machine unreachable."""
        with self._cloud.transaction() as inventory:
            is_running = inventory.get(state["serverId"], {}).get("runs")
        await super().delete(resource_id, state)
        if is_running:
            await self._cloud.machines.power(uuid_of(state["serverId"]), "off")


def describe_disks(resource_id: str, inventory: Inventory) -> list[dict[str, Any]]:
    """Return the hardware description of an Instance's disks."""
    server = inventory[resource_id]
    volumes = (volume for volume in server["state"].get(_VOLUMES) or () if volume in inventory)
    sizes = {"": server["root"], **{uuid_of(volume): inventory[volume]["size"] for volume in volumes}}
    return [
        {"name": f"/dev/sd{letter}", "size": sizes[serial] * _GB, "serial": serial, "persistent": bool(serial)}
        for letter, serial in zip(string.ascii_lowercase, sizes, strict=False)
    ]


def _hardware(resource_id: str, inventory: Inventory, address: str, nic: str) -> dict[str, Any]:
    server = inventory[resource_id]
    return {
        "uuid": uuid_of(resource_id),
        "name": server["name"],
        "address": address,
        "platform": server["facts"]["platform"],
        "zone": resource_id.rpartition("/")[0],
        "user_data": _user_data(server["state"]),
        "disks": describe_disks(resource_id, inventory),
        "mac": resource.mac(nic),
        "talos_version": server["facts"]["version"],
        "schematic": server["facts"]["schematic"],
    }


class Volume(ScalewayResource):
    schema, kind = resource_schema(block.Volume), "volume"
    replaced_by = frozenset({"instanceVolumeId", "projectId", "zone"})

    @override
    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Shrinking replaces the volume with an empty one (``customDiffCannotShrink`` in the real provider)."""
        shrinks = planned["sizeInGb"] < state["sizeInGb"]
        return [*super().replacements(state, planned, changed), *(["sizeInGb"] if shrinks else [])]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"size": planned["sizeInGb"], "tags": planned.get("tags") or []}

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        updated = await super().update(resource_id, state, planned, inputs)
        with self._cloud.transaction() as inventory:
            users = dependent_ids(inventory, resource_id, InstanceServer.kind)
        for server_id in users:
            await self._cloud.update_disks(server_id, describe_disks)
        return updated
