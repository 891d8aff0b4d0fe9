"""The OpenStack resources that all nodes share."""

from collections.abc import Mapping, Sequence

import pulumi
from pulumi_openstack import compute, images

from talos_stacks.core import tokens
from talos_stacks.machineconfig import DiskImage
from talos_stacks.topology import Node, Topology

from ...runtime.unknown import hide_substitutes
from ..base import PlatformArgs, image_timeouts
from . import changes
from .changes import check_previous_gateway, describe_unapplied, gateway_outputs
from .deployed import DeployedResources
from .network import create_api_endpoint, create_security_groups, get_or_create_network
from .preflight import Preflight
from .provider import download_folder, provider, settings_of
from .queries import Queries, fault_hook


class Platform(pulumi.ComponentResource):
    """The provider, network, security groups, server groups, API endpoint and boot images.

    There is one server group per role, and one image per schematic and Talos version. An unused image stays in the
    cloud, because volumes may be copy-on-write clones of it.
    """

    provider: pulumi.ProviderResource

    def __init__(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(tokens.OPENSTACK_PLATFORM, name, None, opts)
        self._args, topology = args, args.topology
        self.provider = provider(name, settings_of(topology), args.config, self)
        self.deployed = DeployedResources(args.state)
        self.queries = Queries(topology, args.config, self.deployed)
        preflight = Preflight(topology, args.config, self.deployed, self.provider, self.queries, self._disk_image)
        preflight.check(args.replaced)
        check_previous_gateway(topology, args.state, self.queries)
        changes.check_guest_agent(topology, args.state, self.queries)
        for warning in describe_unapplied(topology, self.deployed):
            pulumi.log.warn(str(warning))
        self._child = child = pulumi.ResourceOptions(parent=self, provider=self.provider)
        self.network = get_or_create_network(topology, child)
        self.security_groups = create_security_groups(topology, args.cilium, self.deployed, child)
        self.server_groups = _server_groups(topology, child)
        self.api_pool = create_api_endpoint(topology, self.network, child)
        self.fault_hook = fault_hook(topology, args.config, self.deployed.whole_state)
        self._downloads = download_folder()
        self._images: dict[str, images.Image] = {}
        for node in topology.nodes:
            self.image(node)
        self.register_outputs(
            {
                "images": [image.id for image in self._images.values()],
                **hide_substitutes(topology, gateway_outputs(topology)),
            }
        )

    async def is_running(self, name: str) -> bool | None:
        return await self.queries.is_running(name)

    async def obstacles(self, name: str, update: pulumi.ResourceHookArgs | None) -> Sequence[str]:
        return await self.queries.obstacles(name, update)

    async def lost_devices(self, name: str) -> Sequence[str]:
        return await self.queries.lost_devices(name)

    def image(self, node: Node) -> images.Image:
        """Return a node's boot image, and upload it if no other node shares it."""
        boot, topology = self._disk_image(node), self._args.topology
        if boot.file_name not in self._images:
            registered = self._args.registered[self._args.schematics[node.name]]
            self._images[boot.file_name] = images.Image(
                boot.file_name,
                name=boot.file_name,
                region=settings_of(topology).region,
                container_format="bare",
                disk_format=boot.content_type,
                # The Image Factory serves an image only after its schematic is registered.
                image_source_url=registered.apply(lambda _: boot.url),
                image_cache_path=self._downloads,
                properties=_image_properties(topology, node),
                opts=pulumi.ResourceOptions.merge(
                    self._child,
                    pulumi.ResourceOptions(
                        retain_on_delete=True,
                        # Each update has another cache path, and clouds add properties of their own.
                        ignore_changes=["imageCachePath", "properties"],
                        custom_timeouts=image_timeouts(topology),
                    ),
                ),
            )
        return self._images[boot.file_name]

    def _disk_image(self, node: Node) -> DiskImage:
        return self._args.disk_image(node, settings_of(self._args.topology).image_format)


def _server_groups(topology: Topology, opts: pulumi.ResourceOptions) -> Mapping[str, compute.ServerGroup]:
    settings = settings_of(topology)
    return {
        role: compute.ServerGroup(
            role,
            name=f"{topology.name}-{role}",
            region=settings.region,
            policies=settings.server_groups.policy_of(machine_type),
            opts=opts,
        )
        for role, machine_type in {node.role: node.machine_type for node in topology.nodes}.items()
    }


def _image_properties(topology: Topology, node: Node) -> Mapping[str, str]:
    """Return the image properties for Nova. Talos boots with BIOS too, except with Secure Boot and on ARM."""
    agent = {changes.PROPERTY: "yes"} if topology.image_of(node).has(changes.EXTENSION) else {}
    if topology.image_of(node).secure_boot:
        return {**agent, "hw_firmware_type": "uefi", "hw_machine_type": "q35", "os_secure_boot": "required"}
    return {**agent, "hw_firmware_type": "uefi"} if topology.architecture_of(node) == "arm64" else agent
