"""Ask Scaleway about the cluster's Instances, whose current settings the Pulumi state may not have."""

from collections.abc import Awaitable, Callable, Iterator, Sequence

import pulumi

from talos_stacks.clients.scaleway import (
    Client,
    ScalewayError,
    ScalewayInstance,
    attach_volume,
    get_server,
    grow_volume,
)
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.state.machine_changes import disk_revision
from talos_stacks.topology import ScalewayNode, Topology

from ..hooks import unreadable_machine
from .changes import GB
from .deployed import Deployed, names_by_id, plan_attachments
from .provider import LOOKUP_TIMEOUT, instance_of, settings_of


async def query[T](key: pulumi.Output[str], subject: str, request: Callable[[Client], Awaitable[T]]) -> T | None:
    """Return the result of a request, or None if it fails."""
    secret = await key.future()
    if secret is None:  # A preview does not know a secret of the program.
        return None
    try:
        async with platform_client(ScalewayLogin(secret, LOOKUP_TIMEOUT)) as client:
            return await request(client)
    except ScalewayError as error:
        pulumi.log.warn(f"could not check the {subject}: {error}")
        return None


def is_resized(node: ScalewayNode, deployed: Deployed) -> bool:
    """Return whether an existing Instance changes its type. Like the provider, this ignores case."""
    return str(deployed.servers.get(node.name, {}).get("type", node.type)).upper() != node.type.upper()


def other_volumes(
    topology: Topology, node: ScalewayNode, deployed: Deployed, server: ScalewayInstance | None
) -> list[str]:
    """Return the IDs of an Instance's volumes that the stack does not manage, such as those of the CSI driver."""
    locality = deployed.locality_of(topology, node)
    attached = {*deployed.attached(node.name), *map(locality.zoned, server.volumes if server else ())}
    managed = {*names_by_id(topology, node, deployed), *(volume["id"] for volume in deployed.volumes.values())}
    return sorted(attached - managed)


class Instances:
    """The Instances that are in the state, or that this update imports, by node name."""

    def __init__(self, topology: Topology, deployed: Deployed, key: pulumi.Output[str]) -> None:
        self._topology, self._deployed, self._key = topology, deployed, key
        self._nodes = {node.name: instance_of(node) for node in topology.nodes}
        adopted = {
            name: deployed.locality_of(topology, node).zoned(node.adopt.id)
            for name, node in self._nodes.items()
            if node.adopt
        }
        self._ids = adopted | {name: server["id"] for name, server in deployed.servers.items()}
        self.shared = {name for name, server in deployed.servers.items() if disk_revision(server)}
        """The nodes whose volumes change through Scaleway's API, because the provider would detach others."""

    async def find_shared(self) -> None:
        """Add the nodes whose volumes change while any Instance has others, which a drain may move to them."""
        topology, deployed = self._topology, self._deployed
        kept = [node for node in self._nodes.values() if node.name in deployed.servers]
        changed = {node.name for node in kept if plan_attachments(topology, node, deployed).is_sent and not node.adopt}
        for node in kept if changed - self.shared else ():
            if other_volumes(topology, node, deployed, await self._get(node.name)):
                self.shared |= changed
                return

    async def change_volumes(self, name: str, volume_ids: Sequence[pulumi.Output[str]]) -> None:
        """Grow an Instance's root volume, and attach those of these volumes that it lacks. Raises RunError."""
        zone, _, server_id = self._ids[name].partition("/")
        root, stored = settings_of(self._topology).root_volume_of(self._nodes[name]), self._deployed.root_volume(name)
        try:
            async with platform_client(ScalewayLogin(str(await self._key.future()))) as client:
                if stored["volumeType"] == "sbs_volume" and root.size > stored["sizeInGb"]:
                    await grow_volume(client, zone, stored["volumeId"].rpartition("/")[2], root.size * GB)
                for volume_id in volume_ids:
                    await attach_volume(client, zone, server_id, str(await volume_id.future()).rpartition("/")[2])
        except ScalewayError as error:
            raise pulumi.RunError(f"{name}: its volumes could not be changed: {error}") from None

    async def without_image(self) -> set[str]:
        """Return the nodes whose Instance had no image when it was imported: it was deleted, or there never was one."""
        names = {name for name, server in self._deployed.servers.items() if not server.get("image")}
        for name in self._ids.keys() - self._deployed.servers.keys():
            if (server := await self._get(name)) and server.image is None:
                names.add(name)
        return names

    async def is_running(self, name: str) -> bool | None:
        server = await self._get(name)
        return server.state == "running" if server else None

    async def lost_devices(self, name: str) -> list[str]:
        """Return what an Instance has and its replacement lacks. Warn if Scaleway does not say."""
        server = await self._get(name)
        if server is None:
            return []
        volumes = other_volumes(self._topology, self._nodes[name], self._deployed, server)
        own_nic = self._deployed.nics.get(name, {}).get("id", "").rpartition("/")[2]
        networks = [network for nic, network in server.private_nics.items() if nic != own_nic]
        return [
            *(f"volume {volume}; unless a CSI driver attaches it, attach it afterward" for volume in volumes),
            *(f"NIC in the private network {network}; add it again afterward" for network in networks),
            *(f"public address {address}; attach one again afterward" for address in server.public_addresses),
        ]

    async def obstacles(self, name: str, *, is_deleted: bool) -> list[str]:
        """Return why an Instance cannot be deleted, or cannot get the changes in the stack file."""
        try:
            server = await self._read(name)
        except ScalewayError as error:
            return [unreadable_machine(error)]
        return list(self._obstacles(name, server, is_deleted)) if server else []

    def _obstacles(self, name: str, server: ScalewayInstance, is_deleted: bool) -> Iterator[str]:
        node, zone = None if is_deleted else self._nodes.get(name), self._ids[name].partition("/")[0]
        if server.state == "locked":
            yield "is locked by Scaleway; ask Scaleway's support to unlock it"
        must_stop = node and is_resized(node, self._deployed) and server.state != "stopped"
        if server.is_protected and (is_deleted or must_stop):
            yield (
                f"is a protected Instance, which Scaleway does not {'delete' if is_deleted else 'stop'}; run"
                f" `scw instance server update {server.id} protected=false zone={zone}`"
            )
        # The CSI driver may have attached a volume since the start of the update, while other nodes were drained.
        is_sent = node and name not in self.shared and plan_attachments(self._topology, node, self._deployed).is_sent
        if node and is_sent and (others := other_volumes(self._topology, node, self._deployed, server)):
            yield (
                f"cannot be changed: the provider would detach {', '.join(others)}, which was attached during this"
                " update; run `talos-stacks up` again, which leaves it attached"
            )

    async def _get(self, name: str) -> ScalewayInstance | None:
        try:
            return await self._read(name)
        except ScalewayError as error:
            pulumi.log.warn(f"could not check the Instance of {name}: {error}")
            return None

    async def _read(self, name: str) -> ScalewayInstance | None:
        if not self._ids.get(name):
            return None
        zone, _, server_id = self._ids[name].partition("/")
        async with platform_client(ScalewayLogin(str(await self._key.future()), LOOKUP_TIMEOUT)) as client:
            return await get_server(client, zone, server_id)
