"""Nova servers and server groups. A server that boots a Talos image becomes a simulated machine."""

import base64
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Inventory, dependents
from talos_stacks.simulator.fake_providers.cloud_resource import CloudResource
from talos_stacks.simulator.fake_providers.difference import changed_properties
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.port import mac
from talos_stacks.simulator.fake_providers.resource import ProviderError, get, warn
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_GIB = 1024**3
_MAX_USER_DATA = 65535
"""Nova's size limit for base64-encoded user data, in bytes."""
_REBUILT_BY = frozenset({"imageId", "imageName", "personalities"})
_RESIZED_BY = frozenset({"flavorId", "flavorName"})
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
    importable = ("availabilityZone", "blockDevices", "flavorName", "imageId", "powerState")
    computed = ("accessIpV4", "availabilityZone")

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Reject what the provider and Nova reject, and what is not simulated."""
        networks: list[Properties] = inputs.get("networks") or []
        failures = []
        if len(networks) != 1 or not set(networks[0]) <= {"port"}:
            failures.append(Failure("networks", "networks: the lab only simulates one entry that sets only port"))
        if not inputs.get("flavorName") and not inputs.get("flavorId"):
            failures.append(Failure("flavorName", "one of flavorId or flavorName must be specified"))
        if ("imageId" in inputs) == ("blockDevices" in inputs):
            failures.append(Failure("imageId", "imageId: set either imageId or a block device created from an image"))
        data = inputs.get("userData")
        if isinstance(data, str) and len(base64.b64encode(data.encode())) > _MAX_USER_DATA:
            failures.append(Failure("userData", f"userData: is too long; Nova takes {_MAX_USER_DATA} bytes of base64"))
        return failures

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Default to a running server, and keep the current network if the inputs name no port."""
        computed = {"networks": state["networks"]} if state and not get(inputs, "networks", 0, "port") else {}
        return {"powerState": "active", **await super().plan(state, inputs), **computed}

    def admit(self, resource_id: str, planned: Properties, inventory: Inventory) -> dict[str, Any]:
        """Attach the port, and pick a host that satisfies the server group's policy."""
        current = inventory.get(resource_id, {})
        port = get(planned, "networks", 0, "port", default=current.get("port"))
        group = get(planned, "schedulerHints", 0, "group", default=current.get("group"))
        if port is None:
            raise ProviderError("networks: the lab only simulates servers with one port")
        for other in dependents(inventory, port, self.kind):
            if other is not inventory.get(resource_id):
                raise ProviderError(f"port {port} is still in use by server {other['name']}")
        uses = {} if get(planned, "networks", 0, "port") else {"uses": current.get("uses", [])}
        return {
            "group": group,
            "port": port,
            **uses,
            "host": current.get("host") or _pick_host(group, inventory, self._cloud.limit("hosts")),
            "address": inventory[port]["address"],
        }

    def outputs(self, resource_id: str, planned: Properties) -> Properties:
        """Return Nova's default availability zone if none was requested."""
        return {"availabilityZone": "nova"} if planned["availabilityZone"] is UNKNOWN else {}

    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Report the server's address, since an import cannot read its port."""
        _, properties = await super().import_resource(resource_id)
        with self._cloud.transaction() as inventory:
            address = inventory[resource_id].get("address")
        return resource_id, {
            "availabilityZone": "nova",
            **properties,
            "accessIpV4": address,
            "networks": [{"fixedIpV4": address}],
        }

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Create and boot the server."""
        resource_id, created = await super().create(planned, inputs)
        try:
            return resource_id, {**created, "accessIpV4": await self._boot(resource_id, created)}
        except ProviderError:
            await super().delete(resource_id, created)
            raise

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Update the server. A new image wipes its disk, and a new flavor reboots it."""
        updated = await super().update(resource_id, state, planned, inputs)
        names, machines = set(changed_properties(state, planned)), self._cloud.machines
        if names & _REBUILT_BY:
            await warn(f"server {updated['name']} is rebuilt from another image: everything on its disk is lost")
            await machines.delete(resource_id)
            await self._boot(resource_id, updated)
        elif "powerState" in names:
            await machines.power(resource_id, "on" if updated["powerState"] == "active" else "off")
        elif names & _RESIZED_BY:
            await machines.power(resource_id, "cycle")
        return updated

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


def _pick_host(group: str | None, inventory: Inventory, hosts: int | None) -> int:
    """Return the first host without a server of this group. Raises ProviderError if anti-affinity cannot be met."""
    taken = {entry["host"] for entry in inventory.values() if group and entry.get("group") == group}
    free = next(number for number in range(1, len(taken) + 2) if number not in taken)
    if hosts is None or free <= hosts:
        return free
    if inventory[str(group)]["policy"] == "anti-affinity":
        raise ProviderError("no valid host was found: there are not enough hosts available")
    return 1
