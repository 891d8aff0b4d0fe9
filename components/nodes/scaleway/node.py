"""One Instance, and what belongs to it alone."""

from collections.abc import Iterator, Mapping

import pulumi
from pulumiverse_scaleway import block, instance

from talos_stacks.findings import Path
from talos_stacks.topology.platforms.scaleway.node import BlockVolume

from ..base import NodeArgs, NodeComponent, ProvisionedNode, patience
from ..imports import first_asked
from .platform import Platform
from .port_forwards import leave_open
from .provider import instance_of, place_of, settings_of

_KEYS: Mapping[str, Path] = {
    "additionalVolumeIds": ("volumes",),
    "rootVolume": ("rootVolume",),
    "type": ("type",),
}
"""Where the stack file says what an Instance has."""
_VOLUME_KEYS: Mapping[str, Path] = {"iops": ("iops",), "sizeInGb": ("size",)}
"""Where it says what a volume has."""


class Node(NodeComponent):
    """Owns an Instance, its network card, its reserved address and its volumes. Address and volumes outlive the
    Instance when that is replaced.

    The boot image and the placement group matter at creation only: another image would be another Instance, and a
    group takes none that runs. What does replace an Instance takes the old one away first, since both have one
    address; before that the machine leaves the cluster. It registers no outputs, as it has none: docs/adr/0008.
    """

    def __init__(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Make the Instance, which starts, and then its network card, which Talos waits for."""
        super().__init__("talos-stacks:scaleway:Node", name, None, opts)
        self._name, self._args, self._node = name, args, instance_of(args.node)
        self._platform: Platform = args.platform
        self._place = place_of(args.topology)
        self._child = pulumi.ResourceOptions(parent=self, provider=self._platform.provider)
        server = self._server()
        card = self._card(server)
        leave_open(args.topology, self._platform.network, [self._node.address], self._with(depends_on=[card]))
        self.provisioned = ProvisionedNode(name, str(self._node.address), resources=(server, card), component=self)

    def _server(self) -> instance.Server:
        args, node, place = self._args, self._node, self._place
        gates, existing = first_asked(self._platform.told, args.gates), None
        if node.adopt:
            existing = place.zoned(node.adopt.id)
            at = args.topology.place_of(node)
            gates = args.adoption.gates(self._name, at, _KEYS, {"name", "tags"}, gates)
        root = settings_of(args.topology).root_volume_of(node)
        ephemeral = [self._volume("ephemeral", node.ephemeral, "ephemeral")] if node.ephemeral else []
        return instance.Server(
            self._name,
            # The cloud controller manager finds a Node by the name of its Instance.
            name=self._name,
            type=node.type,
            image=self._platform.images.of(node),
            tags=["talos", args.topology.name, node.role],
            placement_group_id=self._platform.placement_groups[node.role].id,
            root_volume=instance.ServerRootVolumeArgs(volume_type=root.type, size_in_gb=root.size),
            additional_volume_ids=[volume.id for volume in (*ephemeral, *self._volumes())],
            project_id=place.project,
            zone=place.zone,
            opts=self._with(
                args.adoption.options("Server", self._name, existing),
                ignore_changes=["image", "placementGroupId", "cloudInit", "userData"],
                hooks=gates,
                protect=args.protected or None,  # None inherits the option
                delete_before_replace=True,
                # A new machine would start with the /var of another.
                replace_with=ephemeral,
                custom_timeouts=patience(args.topology),
                depends_on=[*self._platform.network.routed, *args.providers],
            ),
        )

    def _card(self, server: instance.Server) -> instance.PrivateNic:
        network, adopt, options = self._platform.network, self._node.adopt, self._args.adoption.options
        place = self._place
        reserved = options("Ip", self._name, place.regional(adopt.address) if adopt else None)
        address = network.reserve(self._name, self._node.address, self._with(reserved))
        existing = place.zoned(f"{adopt.id}/{adopt.private_nic}") if adopt else None
        return instance.PrivateNic(
            self._name,
            server_id=server.id,
            private_network_id=network.id,
            ipam_ip_ids=[address.id],
            zone=place.zone,
            opts=self._with(
                options("PrivateNic", self._name, existing, ["ipamIpIds"]),
                delete_before_replace=True,
            ),
        )

    def _volumes(self) -> Iterator[block.Volume]:
        return (self._volume(name, wanted, "volumes", name) for name, wanted in self._node.volumes.items())

    def _volume(self, key: str, wanted: BlockVolume, *place: str) -> block.Volume:
        name, gates, existing = f"{self._name}-{key}", None, None
        if wanted.adopt:
            existing = self._place.zoned(wanted.adopt)
            at = (*self._args.topology.place_of(self._node), *place)
            gates = self._args.adoption.gates(name, at, _VOLUME_KEYS, {"name"})
        return block.Volume(
            name,
            name=name,
            size_in_gb=wanted.size,
            iops=wanted.iops,
            project_id=self._place.project,
            zone=self._place.zone,
            opts=self._with(self._args.adoption.options("Volume", name, existing), hooks=gates),
        )
