"""Instances, where they stand, and the network cards that they get when they run already."""

from typing import Any

from talos_stacks.simulator.fake_providers.cloud import Things, users
from talos_stacks.simulator.fake_providers.cloud_resource import Thing
from talos_stacks.simulator.fake_providers.difference import changed
from talos_stacks.simulator.fake_providers.resource import ProviderError, get, warn
from talos_stacks.simulator.fake_providers.scaleway import package
from talos_stacks.simulator.fake_providers.scaleway.image import bootable
from talos_stacks.simulator.fake_providers.scaleway.network import attach, has_a_way_out
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

_GB = 10**9
_LOCAL = "l_ssd"


class PlacementGroup(Thing):
    """A placement group."""

    schema, kind = package.PLACEMENT_GROUP, "placement group"
    replaced_by = frozenset({"projectId", "zone"})

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Remember whether it insists."""
        return {"insists": planned.get("policyMode") == "enforced"}


class Server(Thing):
    """An Instance. It starts when it is made, and nobody reaches it before it has a network card."""

    schema, kind = package.SERVER, "server"
    needs = (
        ("placementGroupId", "placement group"),
        ("additionalVolumeIds.*", "volume"),
        ("image", "image"),
    )
    lets_go = frozenset({"image", "placementGroupId"})
    told = ("additionalVolumeIds", "image", "placementGroupId", "rootVolume", "tags", "type")
    replaced_by = frozenset({"privateNetworks", "projectId", "rootVolume", "zone"})

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Refuse what the provider refuses, and what is not simulated."""
        found = []
        if ("image" in inputs) == bool(get(inputs, "rootVolume", "volumeId")):
            found.append(Failure("image", "image: give it, or rootVolume.volumeId"))
        if get(inputs, "rootVolume", "volumeType") == "b_ssd":
            found.append(Failure("rootVolume", "rootVolume.volumeType: b_ssd volumes are not supported anymore"))
        for public in ("ipId", "ipIds", "enableDynamicIp", "privateNetworks"):
            if inputs.get(public):
                found.append(Failure(public, f"{public}: the lab knows Instances with a PrivateNic alone"))
        return found

    def replacements(self, state: Properties, planned: Properties, changed: list[str]) -> list[str]:
        """Another image is another Instance, and so is another size of a disk that is its host's."""
        found = super().replacements(state, planned, changed)
        old, new = state["rootVolume"], planned["rootVolume"]
        if old.get("volumeType") == new.get("volumeType") != _LOCAL and "rootVolume" in found:
            found.remove("rootVolume")
        return [*found, *(["image"] if "image" in changed else [])]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take volumes and a host; one that runs changes no group."""
        known, group = things.get(identity, {}), planned.get("placementGroupId")
        if known and known["group"] != group:
            raise ProviderError("instance must be stopped to change placement group")
        for volume in planned.get("additionalVolumeIds") or ():
            for other in users(things, volume, self.kind):
                if other is not known:
                    raise ProviderError(f"volume {things[volume]['name']} is already attached to {other['name']}")
        if not known:
            bootable(things[planned["image"]])
            self._find_a_host(group, things)
        root = get(planned, "rootVolume", "sizeInGb")
        if root < known.get("root", 0):
            raise ProviderError("a volume cannot be made smaller")
        volumes = [things[each]["size"] for each in planned.get("additionalVolumeIds") or ()]
        facts = known.get("facts") or things[planned["image"]]["facts"]
        return {"group": group, "root": root, "volumes": volumes, "facts": facts, "runs": known.get("runs", False)}

    def _find_a_host(self, group: str | None, things: Things) -> None:
        hosts, taken = self._cloud.limit("hosts"), sum(each.get("group") == group for each in things.values())
        if group and things[group]["insists"] and hosts is not None and taken >= hosts:
            raise ProviderError(f"placement group {things[group]['name']} cannot be respected: no host is free")

    async def read(self, identity: str, state: Properties) -> Properties | None:
        """Tell no image where that was deleted: then it counts as changed."""
        found = await super().read(identity, state)
        gone = not self._cloud.holds(str(state.get("image")))
        return {name: value for name, value in found.items() if name != "image" or not gone} if found else None

    async def update(self, identity: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Change it: for another type it is stopped and started again."""
        made = await super().update(identity, state, planned, inputs)
        with self._cloud.change() as things:
            runs = things[identity]["runs"]
        if runs and "type" in changed(state, planned):
            await self._cloud.machines.power(uuid_of(identity), "cycle")
        return made

    async def delete(self, identity: str, state: Properties) -> None:
        """Stop and remove it."""
        await super().delete(identity, state)
        await self._cloud.machines.delete(uuid_of(identity))


class NetworkCard(Thing):
    """A network card that an Instance gets while it runs: then Talos asks for its address, and answers there."""

    schema, kind = package.NETWORK_CARD, "network card"
    needs = (
        ("serverId", "server"),
        ("privateNetworkId", "private network"),
        ("ipamIpIds.*", "address"),
    )
    replaced_by = frozenset({"ipIds", "ipamIpIds", "privateNetworkId", "serverId", "zone"})
    told = ("privateNetworkId", "serverId")  # not which reserved address it was given
    computed = ("macAddress",)

    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Want a reserved address: one that DHCP chooses is in no certificate."""
        one = len(inputs.get("ipamIpIds") or ("that of before",)) == 1
        return [] if one else [Failure("ipamIpIds", "ipamIpIds: the lab knows cards with one reserved address")]

    def settle(self, identity: str, planned: Properties, things: Things) -> dict[str, Any]:
        """Take the address."""
        return {"address": attach(planned["ipamIpIds"][0], planned["privateNetworkId"], identity, things)}

    def outputs(self, identity: str, planned: Properties) -> Properties:
        """Give it a hardware address with Scaleway's prefix."""
        return {"macAddress": mac(identity)}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Plug it in."""
        identity, made = await super().create(planned, inputs)
        with self._cloud.change() as things:
            server, card = things[planned["serverId"]], things[identity]
            runs, routed = server["runs"], has_a_way_out(planned["privateNetworkId"], things)
            server["runs"] = routed
        if not routed:
            await warn(f"server {server['name']}: no gateway pushes its default route, so it reaches no registry")
        elif runs:
            await self._cloud.machines.power(uuid_of(planned["serverId"]), "on")
        else:
            await self._cloud.machines.create(_hardware(planned["serverId"], server, card["address"], identity))
        return identity, made

    async def delete(self, identity: str, state: Properties) -> None:
        """Unplug it: nobody reaches the machine any more."""
        with self._cloud.change() as things:
            runs = things.get(state["serverId"], {}).get("runs")
        await super().delete(identity, state)
        if runs:
            await self._cloud.machines.power(uuid_of(state["serverId"]), "off")


def _hardware(identity: str, server: dict[str, Any], address: str, card: str) -> dict[str, Any]:
    """Return the machine of the lab that an Instance is."""
    sizes = [server["root"], *server["volumes"]]
    return {
        "uuid": uuid_of(identity),
        "name": server["name"],
        "address": address,
        "platform": "scaleway",
        "zone": identity.rpartition("/")[0],
        "disks": [
            {"name": f"/dev/sd{letter}", "size": size * _GB} for letter, size in zip("abcdefgh", sizes, strict=False)
        ],
        "mac": mac(card),
        "talos_version": server["facts"]["version"],
        "schematic": server["facts"]["schematic"],
    }


def uuid_of(identity: str) -> str:
    """Return an id without its place."""
    return identity.rpartition("/")[2]


def mac(identity: str) -> str:
    """Return the hardware address of a network card."""
    return "02:00:00:" + ":".join(uuid_of(identity)[at : at + 2] for at in (0, 2, 4))
