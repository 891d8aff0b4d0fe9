"""Servers and their groups. A server that boots a Talos image is a machine of the lab."""

import base64
from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.difference import changed
from talos_stacks.simulator.fake_providers.openstack import package
from talos_stacks.simulator.fake_providers.openstack.port import mac
from talos_stacks.simulator.fake_providers.resource import ProviderError, get, warn
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties

_GIB = 1024**3
_USER_DATA = 65535
"""Bytes of base64 that Nova takes."""
_REBUILT_BY = frozenset({"imageId", "imageName", "personalities"})
_RESIZED_BY = frozenset({"flavorId", "flavorName"})
_POLICIES = ("anti-affinity", "soft-anti-affinity", "affinity", "soft-affinity")


class ServerGroup(Thing):
    """A server group."""

    schema, kind = package.SERVER_GROUP, "server group"
    replaced_by = frozenset(package.SERVER_GROUP.inputs)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse a policy that Nova does not know."""
        known = inputs.get("policies") in (UNKNOWN, *_POLICIES)
        return [] if known else [Failure("policies", f"policies: must be one of {', '.join(_POLICIES)}")]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember the policy."""
        return {"policy": planned["policies"]}


class Server(Thing):
    """A server on one port."""

    schema, kind = package.SERVER, "server"
    needs = (
        ("networks.*.port", "port"),
        ("schedulerHints.*.group", "server group"),
        ("imageId", "image"),
        ("blockDevices.*.uuid", "image"),
    )
    lets_go = frozenset({"schedulerHints.*.group"})
    replaced_by = frozenset(
        {"availabilityZone", "availabilityZoneHints", "blockDevices", "configDrive", "hypervisorHostname", "keyPair"}
        | {"networkMode", "networks", "region", "schedulerHints", "userData"}
    )
    # Not its port and its user data, nor whether it has a config drive.
    told = ("availabilityZone", "blockDevices", "flavorName", "imageId", "powerState")
    computed = ("accessIpV4", "availabilityZone")

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse what the provider and Nova refuse, and what is not simulated."""
        networks: list[Properties] = inputs.get("networks") or []
        found = []
        if len(networks) != 1 or not set(networks[0]) <= {"port"}:
            found.append(Failure("networks", "networks: the lab knows servers on one port, with no key beside it"))
        if not inputs.get("flavorName") and not inputs.get("flavorId"):
            found.append(Failure("flavorName", "one of flavorId or flavorName must be specified"))
        if ("imageId" in inputs) == ("blockDevices" in inputs):
            found.append(Failure("imageId", "imageId: give it, or a block device that is made from an image"))
        data = inputs.get("userData")
        if isinstance(data, str) and len(base64.b64encode(data.encode())) > _USER_DATA:
            found.append(Failure("userData", f"userData: is too long; Nova takes {_USER_DATA} bytes of base64"))
        return found

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """A server runs unless something else is said, and keeps its network where nothing is."""
        kept = {"networks": state["networks"]} if state and not get(inputs, "networks", 0, "port") else {}
        return {"powerState": "active", **await super().plan(state, inputs), **kept}

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the port and a host; the policy of the group decides which."""
        known = things.get(identity, {})
        port = get(planned, "networks", 0, "port", default=known.get("port"))
        group = get(planned, "schedulerHints", 0, "group", default=known.get("group"))
        if port is None:
            raise ProviderError("networks: the lab knows servers on one port")
        for other in users(things, port, self.kind):
            if other is not things.get(identity):
                raise ProviderError(f"port {port} is still in use by server {other['name']}")
        uses = {} if get(planned, "networks", 0, "port") else {"uses": known.get("uses", [])}
        return {
            "group": group,
            "port": port,
            **uses,
            "host": known.get("host") or _host(group, things, self._cloud.limit("hosts")),
            "address": things[port]["address"],
        }

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Tell the zone that Nova chose, where none is asked for."""
        return {"availabilityZone": "nova"} if planned["availabilityZone"] is UNKNOWN else {}

    async def adopt(self, identity: str) -> tuple[str, Properties]:
        """Tell the address in place of the port."""
        _, found = await super().adopt(identity)
        with self._cloud.change() as things:
            address = things[identity].get("address")
        return identity, {
            "availabilityZone": "nova",
            **found,
            "accessIpV4": address,
            "networks": [{"fixedIpV4": address}],
        }

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Make it and boot it."""
        identity, made = await super().create(planned, inputs)
        try:
            return identity, {**made, "accessIpV4": await self._boot(identity, made)}
        except ProviderError:
            await super().delete(identity, made)
            raise

    async def update(self, identity: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Change it: another image wipes its disk, another flavor reboots it."""
        made = await super().update(identity, state, planned, inputs)
        names, machines = set(changed(state, planned)), self._cloud.machines
        if names & _REBUILT_BY:
            await warn(f"server {made['name']} is rebuilt from another image: everything on its disk is lost")
            await machines.delete(identity)
            await self._boot(identity, made)
        elif "powerState" in names:
            await machines.power(identity, "on" if made["powerState"] == "active" else "off")
        elif names & _RESIZED_BY:
            await machines.power(identity, "cycle")
        return made

    async def delete(self, identity: str, state: Properties) -> None:
        """Stop and remove it."""
        await super().delete(identity, state)
        await self._cloud.machines.delete(identity)

    async def _boot(self, identity: str, made: Properties) -> str:
        """Make the machine of the lab that the server is; return its address."""
        with self._cloud.change() as things:
            server = things[identity]
            image = next(things[used]["facts"] for used in server["uses"] if things[used]["kind"] == "image")
        if why := _silent(made, image):
            await warn(f"server {made['name']}: {why}: nothing will answer")
            return str(server["address"])
        size = get(made, "blockDevices", 0, "volumeSize", default=64) * _GIB
        await self._cloud.machines.create(
            {
                "uuid": identity,
                "name": made["name"],
                "address": server["address"],
                "platform": "openstack",
                "disks": [{"name": "/dev/vda", "size": size}],
                "mac": mac(str(get(made, "networks", 0, "port"))),
                "talos_version": image["version"],
                "schematic": image["schematic"],
            }
        )
        return str(server["address"])


def _silent(made: Properties, image: dict[str, Any]) -> str:
    """Return why a server would not come to wait for its configuration; nothing where it would."""
    if image.get("platform") != "openstack":
        return "its image is not Talos's for openstack"
    if not made.get("configDrive") or not made.get("userData"):
        return "without user data on a config drive Talos asks the metadata service, which the lab has not"
    return "" if made["userData"].startswith("#cloud-config") else "Talos takes its user data for its configuration"


def _host(group: str | None, things: Things, hosts: int | None) -> int:
    """Return the first host that has no server of a group; raise where there is none and the policy insists."""
    taken = {each["host"] for each in things.values() if group and each.get("group") == group}
    free = next(number for number in range(1, len(taken) + 2) if number not in taken)
    if hosts is None or free <= hosts:
        return free
    if things[str(group)]["policy"] == "anti-affinity":
        raise ProviderError("no valid host was found: there are not enough hosts available")
    return 1
