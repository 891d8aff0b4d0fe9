"""One server, and what belongs to it alone."""

from collections.abc import Iterator, Mapping

import pulumi
from pulumi_openstack import blockstorage, compute, loadbalancer, networking

from talos_stacks.findings import Path
from talos_stacks.topology.topology import API_PORT

from ..base import NodeArgs, NodeComponent, ProvisionedNode, patience
from .platform import Platform
from .provider import server_of, settings_of

_NO_CONFIGURATION = "#cloud-config"
"""User data that Talos takes for somebody else's: it waits for its configuration in maintenance mode."""

_KEYS: Mapping[str, Path] = {
    "availabilityZone": ("availabilityZone",),
    "blockDevices": ("bootVolume",),
    "flavorName": ("flavor",),
}
"""Where the stack file says what a server has."""
_UNREAD = ("configDrive", "networks[0].port")
"""What Nova does not tell of a server that is adopted."""
_VOLUME_KEYS: Mapping[str, Path] = {
    "availabilityZone": ("availabilityZone",),
    "size": ("size",),
    "volumeType": ("type",),
}
"""Where the stack file says what a volume has."""


class Node(NodeComponent):
    """Owns a server, its port and its volumes. Port and volumes outlive the server when that is replaced.

    The boot image and the server group matter at creation only: another image would be an update that wipes the disk.
    What does replace a server, such as another availability zone, takes the old one away first, since both are on one
    port; before that the machine leaves the cluster. It registers no outputs, as it has none: docs/adr/0008.
    """

    def __init__(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Make the server, which starts."""
        super().__init__("talos-stacks:openstack:Node", name, None, opts)
        self._name, self._args, self._node = name, args, server_of(args.node)
        self._platform: Platform = args.platform
        self._settings = settings_of(args.topology)
        self._child = pulumi.ResourceOptions(parent=self, provider=self._platform.provider)
        server = self._server(self._port())
        # Attached volumes are of the machine: they go when its pods have left.
        resources = (server, *self._volumes(server))
        if self._node.is_controlplane and self._platform.entrance.pool:
            self._member(self._platform.entrance.pool)
        self.provisioned = ProvisionedNode(name, str(self._node.address), resources=resources, component=self)

    def _port(self) -> pulumi.Input[str]:
        """Return the id of the port; it is let go when nothing needs to reach the server any more."""
        topology, node, network = self._args.topology, self._node, self._platform.network
        group = self._platform.security_groups[node.machine_type]
        more = () if node.is_controlplane else self._settings.security_groups
        groups: list[pulumi.Input[str]] = [group.id, *more]
        opts = self._with(depends_on=[*group.rules, *network.routed, *self._args.before])
        if node.port:
            return networking.PortSecGroupAssociate(
                self._name, region=self._settings.region, port_id=node.port, security_group_ids=groups, opts=opts
            ).port_id
        vips = topology.network.vips if node.is_controlplane else ()
        pods = topology.network.pod_subnets if self._settings.routes_pods else ()
        return networking.Port(
            self._name,
            name=self._name,
            region=self._settings.region,
            network_id=network.id,
            fixed_ips=network.fixed(node.addresses),
            allowed_address_pairs=[
                networking.PortAllowedAddressPairArgs(ip_address=str(each)) for each in (*vips, *pods)
            ],
            security_group_ids=groups,
            opts=opts,
        ).id

    def _server(self, port: pulumi.Input[str]) -> compute.Instance:
        adoption, gates = self._args.adoption, self._args.gates
        if self._node.adopt:
            gates = adoption.gates(self._name, self._args.topology.place_of(self._node), _KEYS, {"name"}, gates)
        boot, image = self._settings.boot_volume_of(self._node), self._platform.image(self._node).id
        volume = boot and compute.InstanceBlockDeviceArgs(
            source_type="image",
            destination_type="volume",
            uuid=image,
            volume_size=boot.size,
            volume_type=boot.type,
            boot_index=0,
            delete_on_termination=True,
        )
        return compute.Instance(
            self._name,
            name=self._name,
            region=self._settings.region,
            availability_zone=self._settings.zone_of(self._node),
            flavor_name=self._node.flavor,
            image_id=None if volume else image,
            block_devices=[volume] if volume else None,
            networks=[compute.InstanceNetworkArgs(port=port)],
            scheduler_hints=[compute.InstanceSchedulerHintArgs(group=self._platform.server_groups[self._node.role].id)],
            # Its address is on this drive. Talos reads it only where there is user data too, else it asks the metadata
            # service, which a server without an address does not reach.
            config_drive=True,
            user_data=_NO_CONFIGURATION,
            opts=self._with(
                adoption.options("Instance", self._name, self._node.adopt, _UNREAD),
                ignore_changes=["imageId", "blockDevices[0].uuid", "schedulerHints", "userData"],
                hooks=gates,
                protect=self._args.protected or None,  # None inherits the option
                delete_before_replace=True,
                custom_timeouts=patience(self._args.topology),
                depends_on=self._args.providers,
            ),
        )

    def _volumes(self, server: compute.Instance) -> Iterator[compute.VolumeAttach]:
        region, adoption = self._settings.region, self._args.adoption
        for key, wanted in self._node.volumes.items():
            name, gates, attached = f"{self._name}-{key}", None, None
            if wanted.adopt:
                place = (*self._args.topology.place_of(self._node), "volumes", key)
                gates = adoption.gates(name, place, _VOLUME_KEYS, {"enableOnlineResize", "name"})
                attached = f"{self._node.adopt}/{wanted.adopt}" if self._node.adopt else None
            volume = blockstorage.Volume(
                name,
                name=name,
                region=region,
                size=wanted.size,
                volume_type=wanted.type,
                availability_zone=wanted.availability_zone,
                enable_online_resize=True,
                opts=self._with(adoption.options("Volume", name, wanted.adopt), hooks=gates),
            )
            once = self._with(adoption.options("VolumeAttach", name, attached), delete_before_replace=True)
            yield compute.VolumeAttach(name, region=region, instance_id=server.id, volume_id=volume.id, opts=once)

    def _member(self, pool: pulumi.Input[str]) -> None:
        loadbalancer.Member(
            self._name,
            name=self._name,
            region=self._settings.region,
            pool_id=pool,
            subnet_id=self._platform.network.subnet,
            address=str(self._node.address),
            protocol_port=API_PORT,
            opts=self._with(depends_on=list(self._args.before)),
        )
