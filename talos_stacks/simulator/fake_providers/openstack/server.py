"""Nova servers and server groups, and the provider's functions that look up what a server uses.

The provider's behavior follows terraform-provider-openstack v3.4.0, resource_openstack_compute_instance_v2.go.
"""

import base64
import hashlib
from collections.abc import Callable, Mapping
from typing import Any, override

from pulumi_openstack import compute

from talos_stacks.simulator.fake_providers.cloud import Cloud, Inventory, dependents
from talos_stacks.simulator.fake_providers.openstack.port import describe_port, groups_of, mac, network_of
from talos_stacks.simulator.fake_providers.openstack.resource import PROJECT, OpenStackResource
from talos_stacks.simulator.fake_providers.resource import PartialCreateError, ProviderError, get, warn
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.sdk import resource_schema
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, changed_properties

_MISSING = "unknown"
"""The prefix of the flavors and zones that do not exist. The lab cannot know which ones the real cloud has."""

_GIB = 1024**3
_MAX_USER_DATA = 65535
"""Nova's size limit for base64-encoded user data, in bytes."""
_REBUILT_BY = frozenset({"imageId", "imageName", "personalities"})
_NO_IMAGE = "Attempt to boot from volume - no image supplied"
_POLICIES = ("anti-affinity", "soft-anti-affinity", "affinity", "soft-affinity")


def functions(cloud: Cloud) -> Mapping[str, Callable[[Properties], Properties]]:
    """Return the functions by token. Their errors are those of the provider's data sources."""

    def get_flavor(arguments: Properties) -> Properties:
        try:
            return arguments | _find_flavor(arguments["name"])
        except ProviderError:
            raise ProviderError("Your query returned no results. Please change your search criteria") from None

    def get_zones(arguments: Properties) -> Properties:
        with cloud.transaction() as inventory:
            named = [entry["name"] for entry in inventory.values() if entry["kind"] == "zone"]
        names = sorted({"nova", *(name for name in named if not name.startswith(_MISSING))})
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


class ServerGroup(OpenStackResource):
    schema, kind = resource_schema(compute.ServerGroup), "server group"
    replaced_by = frozenset(schema.inputs)
    cloud_defaults = frozendict({"rules": {"maxServerPerHost": 0}})

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        is_known = inputs.get("policies") in (UNKNOWN, *_POLICIES)
        return [] if is_known else [Failure("policies", f"policies: must be one of {', '.join(_POLICIES)}")]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        return {"policy": planned["policies"]}

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        return {"members": [key for key, entry in inventory.items() if entry.get("group") == resource_id]}


class NovaServer(OpenStackResource):
    """A server on one port."""

    schema, kind = resource_schema(compute.Instance), "server"
    replaced_by = frozenset(
        {"availabilityZone", "availabilityZoneHints", "blockDevices", "configDrive", "hypervisorHostname", "keyPair"}
        | {"networkMode", "networks", "region", "schedulerHints", "userData"}
    )
    computed = ("accessIpV4", "availabilityZone")
    defaults = frozendict({"powerState": "active"})
    plan_defaults = frozendict({"forceDelete": False, "stopBeforeDestroy": False})
    cloud_defaults = frozendict({"availabilityZone": "nova"})
    unread = ("configDrive", "forceDelete", "networks", "schedulerHints", "stopBeforeDestroy", "userData")
    hashed = ("userData",)
    optional_computed = (
        *("flavorId", "imageId", "imageName", "networks", "securityGroups"),
        *(f"networks.{name}" for name in ("fixedIpV4", "fixedIpV6", "mac", "name", "port", "uuid")),
    )

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject what the provider and Nova reject, and what is not simulated."""
        failures = []
        if len(inputs.get("networks") or ()) > 1:
            failures.append(Failure("networks", "networks: the lab only simulates one entry"))
        if "flavorName" not in inputs:
            failures.append(Failure("flavorName", "flavorName: the lab only simulates flavors by name"))
        data = inputs.get("userData")
        if isinstance(data, str) and len(base64.b64encode(data.encode())) > _MAX_USER_DATA:
            failures.append(Failure("userData", f"userData: is too long; Nova takes {_MAX_USER_DATA} bytes of base64"))
        return failures

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Compare the user data by its hash, and keep the power state of a server in ERROR."""
        planned = await super().plan(state, inputs)
        if state and isinstance(data := planned.get("userData"), str) and _digest(data) == state.get("userData"):
            planned["userData"] = state["userData"]
        if state and state.get("powerState") == "error":  # suppressPowerStateDiffs
            planned["powerState"] = "error"
        return planned

    @override
    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Also replace a server whose flavor was deleted, as the provider's ``CustomizeDiff`` does.

        Only the attributes of a block device force a replacement, so a list that is unknown as a whole does not.
        """
        forced = self.replaced_by | ({"flavorName"} if state.get("flavorName") == "" else set())
        forced -= {"blockDevices"} if planned.get("blockDevices") is UNKNOWN else set()
        return [name for name in changed if name in forced]

    @override
    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the port and schedule a new server, or validate the resize of an existing one."""
        if resource_id in inventory:
            return _admit_update(resource_id, planned, inventory)
        port, group = get(planned, "networks", 0, "port"), get(planned, "schedulerHints", 0, "group")
        _find_flavor(planned["flavorName"])
        if str(planned["availabilityZone"]).startswith(_MISSING):
            raise ProviderError("The requested availability zone is not available")
        if port is None:
            raise ProviderError("networks: the lab only simulates servers with one port")
        # The provider accepts both sources or neither in its check, and here ignores an image beside a boot volume.
        image = get(planned, "blockDevices", 0, "uuid") or planned.get("imageId")
        if not image:
            raise ProviderError("Neither a boot device, image ID, or image name were able to be determined")
        for kind, target in (("port", port), ("server group", group), ("image", image)):
            if target and get(inventory, target, "kind") != kind:
                raise ProviderError(f"{kind} {target} could not be found")
        for other in dependents(inventory, port, self.kind):
            raise ProviderError(f"port {port} is still in use by server {other['name']}")
        host = _pick_host(group, inventory, self._cloud.limit("hosts"))
        if fault := self._quota_fault(inventory) or ("" if host else "No valid host was found. "):
            return {"fault": fault, "uses": []}
        return {
            "uses": [port, image],
            "user_data": planned.get("userData"),
            "group": group,
            "port": port,
            "network": inventory[network_of(port, inventory)]["name"],
            "host": host,
            "address": inventory[port]["address"],
        }

    def _quota_fault(self, inventory: Inventory) -> str:
        """Return the fault from the quota check that Nova repeats after its API has accepted parallel requests."""
        quota = self._cloud.limit("recheck")
        used = sum(entry["kind"] == self.kind and "fault" not in entry for entry in inventory.values())
        if quota is None or used < quota:
            return ""
        return f"Quota exceeded for instances: Requested 1, but already used {used} of {quota} instances"

    @override
    def report(self, resource_id: str, state: Properties, inventory: Inventory) -> Properties:
        """Return what Nova reports, and the hash of new user data."""
        server = inventory[resource_id]
        if "fault" in server:
            return {"powerState": "error", "availabilityZone": "", "networks": []}
        port = next((used for used in server["uses"] if get(inventory, used, "kind") == "port"), None)
        networks = _networks(server, port, state, inventory) if port else []
        image = {"imageId": _NO_IMAGE}
        if not state.get("blockDevices"):
            image = {"imageName": get(inventory, state.get("imageId") or "", "name", default="Image not found")}
        is_new = state.get("userData") and state["userData"] == server.get("user_data")
        return {
            **image,
            **({"userData": _digest(state["userData"])} if is_new else {}),
            "accessIpV4": get(networks, 0, "fixedIpV4", default=""),
            "accessIpV6": get(networks, 0, "fixedIpV6", default=""),
            "allMetadata": state.get("metadata"),
            "flavorId": state.get("flavorName"),
            "networks": networks,
            "securityGroups": [inventory[group]["name"] for group in groups_of(port, inventory)] if port else [],
        }

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Report the boot volume as the provider's importer guesses it.

        The importer reads no volume type, and takes the boot index from the order in which Nova lists the volumes.
        """
        with self._cloud.transaction() as inventory:
            for device in get(inventory, resource_id, "state", "blockDevices", default=()):
                device.pop("volumeType", None)
                device["bootIndex"] = inventory[resource_id].get("boot_position", 0)
        return await super().import_resource(resource_id)

    @override
    def adjust_imported_inputs(self, inputs: Properties, state: Properties) -> Properties:
        """Drop the MAC address, which is only an output, and the attributes that were not read."""
        for network in inputs.get("networks", ()):
            network.pop("mac", None)
        return {name: value for name, value in inputs.items() if value is not None}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create and boot the server. One that Nova cannot build stays in ERROR, and the provider omits the reason."""
        resource_id, created = await super().create(planned, inputs)
        with self._cloud.transaction() as inventory:
            has_failed = "fault" in inventory[resource_id]
        if has_failed:
            message = f"Error waiting for instance ({resource_id}) to become ready: unexpected state 'ERROR'"
            raise PartialCreateError(f"{message}, wanted target 'ACTIVE'", resource_id, planned)
        try:
            await self._boot(resource_id, created)
        except ProviderError:
            await super().delete(resource_id, created)
            raise
        return resource_id, created

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the server and read it. A new image wipes its disk, and a new flavor reboots it."""
        updated = await super().update(resource_id, state, planned, inputs)
        names, machines = set(changed_properties(state, planned)), self._cloud.machines
        if names & _REBUILT_BY:
            await warn(f"server {updated['name']} is rebuilt from another image: everything on its disk is lost")
            await machines.delete(resource_id)
            await self._boot(resource_id, updated)
        elif "powerState" in names:
            await machines.power(resource_id, "on" if updated["powerState"] == "active" else "off")
        elif "flavorName" in names:
            if _find_flavor(planned["flavorName"])["disk"] > _find_flavor(state["flavorName"])["disk"]:
                await self._cloud.update_disks(resource_id, describe_disks)
            await machines.power(resource_id, "cycle")
        return updated

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        """Delete the server and its machine, unless it is locked."""
        with self._cloud.transaction() as inventory:
            require_unlocked(resource_id, inventory)
        await super().delete(resource_id, state)
        await self._cloud.machines.delete(resource_id)

    async def _boot(self, resource_id: str, state: Properties) -> None:
        with self._cloud.transaction() as inventory:
            server = inventory[resource_id]
            image = next(inventory[used]["facts"] for used in server["uses"] if inventory[used]["kind"] == "image")
            disks = describe_disks(resource_id, inventory)
        if reason := _boot_problem({**state, "userData": server.get("user_data", state.get("userData"))}, image):
            await warn(f"server {state['name']} will be unreachable: {reason}")
            return
        await self._cloud.machines.create(
            {
                "uuid": resource_id,
                "name": state["name"],
                "address": server["address"],
                "platform": "openstack",
                "disks": disks,
                "mac": mac(str(get(state, "networks", 0, "port"))),
                "talos_version": image["version"],
                "schematic": image["schematic"],
                "secure_boot": image.get("secure_boot", False),
            }
        )


def boot_volume_size(server_id: str, inventory: Inventory) -> int:
    """Return the GiB of a server's boot volume, or 0 without one. The provider does not see that it was extended."""
    created = get(inventory, server_id, "state", "blockDevices", 0, "volumeSize", default=0)
    return int(get(inventory, server_id, "boot_size", default=created))


def describe_disks(server_id: str, inventory: Inventory) -> list[dict[str, Any]]:
    """Return the hardware description of a server's disks. A virtio serial number has 20 characters."""
    flavor = _find_flavor(get(inventory, server_id, "state", "flavorName", default=""))
    root = boot_volume_size(server_id, inventory) or flavor["disk"] or 64
    disks = [{"name": "/dev/vda", "size": root * _GIB}]
    for attachment in dependents(inventory, server_id, "attachment"):
        volume = attachment["uses"][1]
        name = attachment.get("device", "/dev/vdb")
        size = inventory[volume]["size"] * _GIB
        disks.append({"name": name, "size": size, "serial": volume[:20], "persistent": True})
    return disks


def require_unlocked(server_id: str, inventory: Inventory) -> None:
    """Raise Nova's error for an action on a locked server (recording stop-locked)."""
    if get(inventory, server_id, "locked"):
        raise ProviderError(f"Instance {server_id} is locked")


def _digest(user_data: str) -> str:
    return hashlib.sha1(user_data.encode(), usedforsecurity=False).hexdigest()


def _networks(server: dict[str, Any], port: str, state: Properties, inventory: Inventory) -> list[Properties]:
    """Match the server's addresses to the stored network by name, as ``flattenInstanceNetworks`` does.

    A network without a match is dropped. Nova does not tell the port, so an imported server has none.
    """
    network = network_of(port, inventory)
    name = inventory[network]["name"]
    if name != server.get("network", name):
        return []
    addresses = {"fixedIpV4": inventory[port]["address"], "fixedIpV6": inventory[port].get("second", "")}
    stored = get(state, "networks", 0, "port", default="")
    return [{**addresses, "mac": mac(port), "name": name, "port": stored, "uuid": network}]


def _boot_problem(server: Properties, image: dict[str, Any]) -> str:
    """Return why a server would not reach maintenance mode, or "" if it would."""
    if image.get("platform") != "openstack":
        return "its image is not a Talos image for OpenStack"
    if not server.get("configDrive") or not server.get("userData"):
        return "without user data on a config drive, Talos queries the metadata service, which is not simulated"
    return "" if server["userData"].startswith("#cloud-config") else "Talos reads its user data as a machine config"


def _admit_update(resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
    """Return the attributes that an update keeps. Raises ProviderError if Nova cannot change the server."""
    server = inventory[resource_id]
    before = planned | server.get("state", {})
    if any(planned.get(name) != before.get(name) for name in ("flavorName", "metadata", "powerState")):
        require_unlocked(resource_id, inventory)
    if planned["flavorName"] != before["flavorName"]:
        _find_flavor(planned["flavorName"])
        if "fault" in server:  # recorded from Nova 34
            raise ProviderError(f"Cannot 'resize' instance {resource_id} while it is in vm_state error")
    kept = {name: value for name, value in server.items() if name not in ("name", "state")}
    if planned.get("imageId") not in (before.get("imageId"), _NO_IMAGE):
        kept["uses"] = [server["port"], planned["imageId"]]
    return kept


def _pick_host(group: str | None, inventory: Inventory, hosts: int | None) -> int | None:
    """Return the first host without a server of this group, or None if anti-affinity cannot be met."""
    taken = {entry["host"] for entry in inventory.values() if group and entry.get("group") == group}
    free = next(number for number in range(1, len(taken) + 2) if number not in taken)
    if hosts is None or free <= hosts:
        return free
    return None if inventory[str(group)]["policy"] == "anti-affinity" else 1


def _find_flavor(name: str) -> Properties:
    """Return a flavor. Its root disk has 64 GiB, unless its name ends like ``diskless`` or ``disk80``."""
    if name.startswith(_MISSING):
        raise ProviderError(f"Unable to find flavor with name {name}")
    disk = name.rpartition("disk")[2]
    if "disk" in name and disk.isdigit():
        return {"name": name, "disk": int(disk)}
    return {"name": name, "disk": 0 if name.endswith("diskless") else 64}
