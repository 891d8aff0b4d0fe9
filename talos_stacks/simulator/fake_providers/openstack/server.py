"""Nova servers and server groups. A server that boots a Talos image becomes a simulated machine.

The provider's behavior follows terraform-provider-openstack v3.4.0, resource_openstack_compute_instance_v2.go.
"""

import base64
from types import MappingProxyType
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.difference import changed_properties
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.functions import MISSING, find_flavor
from talos_stacks.simulator.fake_providers.openstack.port import mac, network_of
from talos_stacks.simulator.fake_providers.resource import PartialCreateError, ProviderError, get, warn
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_GIB = 1024**3
_MAX_USER_DATA = 65535
"""Nova's size limit for base64-encoded user data, in bytes."""
_REBUILT_BY = frozenset({"imageId", "imageName", "personalities"})
_REPORTED = ("availabilityZone", "flavorName", "keyPair", "powerState")
"""The inputs that a refresh reads from Nova."""
_POLICIES = ("anti-affinity", "soft-anti-affinity", "affinity", "soft-affinity")


class ServerGroup(CloudResource):
    """A server group."""

    schema, kind = package.SERVER_GROUP, "server group"
    replaced_by = frozenset(package.SERVER_GROUP.inputs)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject an unknown policy."""
        is_known = inputs.get("policies") in (UNKNOWN, *_POLICIES)
        return [] if is_known else [Failure("policies", f"policies: must be one of {', '.join(_POLICIES)}")]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Store the policy."""
        return {"policy": planned["policies"]}


class Server(CloudResource):
    """A server on one port."""

    schema, kind = package.SERVER, "server"
    references = (
        ("networks.*.port", "port"),
        ("schedulerHints.*.group", "server group"),
        ("imageId", "image"),
        ("blockDevices.*.uuid", "image"),
    )
    weak_references = frozenset({"schedulerHints.*.group"})
    replaced_by = frozenset(
        {"availabilityZone", "availabilityZoneHints", "blockDevices", "configDrive", "hypervisorHostname", "keyPair"}
        | {"networkMode", "networks", "region", "schedulerHints", "userData"}
    )
    # An import cannot read the port, the user data or the config drive setting.
    importable = (*_REPORTED, "blockDevices", "imageId", "metadata")
    computed = ("accessIpV4", "availabilityZone")
    defaults = MappingProxyType({"powerState": "active"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject what the provider and Nova reject, and what is not simulated."""
        failures = []
        if len(inputs.get("networks") or ()) > 1:
            failures.append(Failure("networks", "networks: the lab only simulates one entry"))
        if "flavorName" not in inputs:
            failures.append(Failure("flavorName", "flavorName: the lab only simulates flavors by name"))
        if ("imageId" in inputs) == ("blockDevices" in inputs):
            failures.append(Failure("imageId", "imageId: set either imageId or a block device created from an image"))
        data = inputs.get("userData")
        if isinstance(data, str) and len(base64.b64encode(data.encode())) > _MAX_USER_DATA:
            failures.append(Failure("userData", f"userData: is too long; Nova takes {_MAX_USER_DATA} bytes of base64"))
        return failures

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the current network if the inputs name no port, and the power state of a server in ERROR."""
        planned = {**self.defaults, **await super().plan(state, inputs)}
        if state and not get(inputs, "networks", 0, "port"):
            planned["networks"] = state["networks"]
        if state and state.get("powerState") == "error":  # suppressPowerStateDiffs
            planned["powerState"] = "error"
        return planned

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Also replace a server whose flavor was deleted, as the provider's ``CustomizeDiff`` does."""
        forced = self.replaced_by | ({"flavorName"} if state.get("flavorName") == "" else set())
        return [name for name in changed if name in forced]

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the port and schedule a new server, or validate the resize of an existing one."""
        if resource_id in inventory:
            return _admit_update(resource_id, planned, inventory[resource_id])
        port, group = get(planned, "networks", 0, "port"), get(planned, "schedulerHints", 0, "group")
        find_flavor(planned["flavorName"])
        if str(planned["availabilityZone"]).startswith(MISSING):
            raise ProviderError("The requested availability zone is not available")
        if port is None:
            raise ProviderError("networks: the lab only simulates servers with one port")
        for other in dependents(inventory, port, self.kind):
            raise ProviderError(f"port {port} is still in use by server {other['name']}")
        host = _pick_host(group, inventory, self._cloud.limit("hosts"))
        if fault := self._quota_fault(inventory) or ("" if host else "No valid host was found. "):
            return {"fault": fault, "uses": []}
        return {
            "group": group,
            "port": port,
            "network": network_of(port, inventory)["name"],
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

    def outputs(self, resource_id: str, planned: Properties) -> Properties:
        """Return Nova's default availability zone if none was requested."""
        return {"availabilityZone": "nova"} if planned["availabilityZone"] is UNKNOWN else {}

    async def read(self, resource_id: str, state: Properties) -> Properties | None:
        """Return what Nova reports.

        The provider matches the server's addresses to the stored networks by name, and drops a network without a match
        (``flattenInstanceNetworks``).
        """
        if await super().read(resource_id, state) is None:
            return None
        with self._cloud.transaction() as inventory:
            server = inventory[resource_id]
            network = network_of(server["port"], inventory)["name"] if server.get("port") in server["uses"] else None
        if "fault" in server:
            return {**state, "powerState": "error", "availabilityZone": "", "networks": []}
        reported = {name: value for name, value in server.get("state", {}).items() if name in _REPORTED}
        is_matched = network is not None and network == server.get("network", network)
        return {**state, **reported, **({} if is_matched else {"networks": []})}

    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Report the server's address instead of its port, and the boot volume as the provider's importer guesses it.

        The importer reads no volume type, and takes the boot index from the order in which Nova lists the volumes.
        """
        _, properties = await super().import_resource(resource_id)
        with self._cloud.transaction() as inventory:
            address, position = inventory[resource_id].get("address"), inventory[resource_id].get("boot_position", 0)
        for device in properties.get("blockDevices", ()):
            device.pop("volumeType", None)
            device["bootIndex"] = position
        return resource_id, {
            "availabilityZone": "nova",
            **properties,
            "accessIpV4": address,
            "networks": [{"fixedIpV4": address}],
        }

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create and boot the server. One that Nova cannot build stays in ERROR, and the provider omits the reason."""
        resource_id, created = await super().create(planned, inputs)
        with self._cloud.transaction() as inventory:
            has_failed = "fault" in inventory[resource_id]
        if has_failed:
            message = f"Error waiting for instance ({resource_id}) to become ready: unexpected state 'ERROR'"
            raise PartialCreateError(f"{message}, wanted target 'ACTIVE'", resource_id, planned)
        try:
            return resource_id, {**created, "accessIpV4": await self._boot(resource_id, created)}
        except ProviderError:
            await super().delete(resource_id, created)
            raise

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
            await machines.power(resource_id, "cycle")
        return await self.read(resource_id, updated) or updated

    async def delete(self, resource_id: str, state: Properties) -> None:
        """Delete the server and its machine."""
        await super().delete(resource_id, state)
        await self._cloud.machines.delete(resource_id)

    async def _boot(self, resource_id: str, state: Properties) -> str:
        """Create the server's simulated machine, and return its address."""
        with self._cloud.transaction() as inventory:
            server = inventory[resource_id]
            image = next(inventory[used]["facts"] for used in server["uses"] if inventory[used]["kind"] == "image")
        if reason := _boot_problem(state, image):
            await warn(f"server {state['name']} will be unreachable: {reason}")
            return str(server["address"])
        size = get(state, "blockDevices", 0, "volumeSize", default=64) * _GIB
        await self._cloud.machines.create(
            {
                "uuid": resource_id,
                "name": state["name"],
                "address": server["address"],
                "platform": "openstack",
                "disks": [{"name": "/dev/vda", "size": size}],
                "mac": mac(str(get(state, "networks", 0, "port"))),
                "talos_version": image["version"],
                "schematic": image["schematic"],
            }
        )
        return str(server["address"])


def _boot_problem(server: Properties, image: dict[str, Any]) -> str:
    """Return why a server would not reach maintenance mode, or "" if it would."""
    if image.get("platform") != "openstack":
        return "its image is not a Talos image for OpenStack"
    if not server.get("configDrive") or not server.get("userData"):
        return "without user data on a config drive, Talos queries the metadata service, which is not simulated"
    return "" if server["userData"].startswith("#cloud-config") else "Talos reads its user data as a machine config"


def _admit_update(resource_id: str, planned: Properties, server: dict[str, Any]) -> dict[str, Any]:
    """Return the attributes that an update keeps. Raises ProviderError if Nova cannot resize the server."""
    if planned["flavorName"] != get(server, "state", "flavorName", default=planned["flavorName"]):
        find_flavor(planned["flavorName"])
        if "fault" in server:  # recorded from Nova 34
            raise ProviderError(f"Cannot 'resize' instance {resource_id} while it is in vm_state error")
    replaced = {"name", "state", *(("uses",) if get(planned, "networks", 0, "port") and "port" in server else ())}
    return {name: value for name, value in server.items() if name not in replaced}


def _pick_host(group: str | None, inventory: Inventory, hosts: int | None) -> int | None:
    """Return the first host without a server of this group, or None if anti-affinity cannot be met."""
    taken = {entry["host"] for entry in inventory.values() if group and entry.get("group") == group}
    free = next(number for number in range(1, len(taken) + 2) if number not in taken)
    if hosts is None or free <= hosts:
        return free
    return None if inventory[str(group)]["policy"] == "anti-affinity" else 1
