"""The Proxmox VE resources that all nodes share."""

from collections.abc import Iterator

import pulumi
import pulumi_proxmoxve as proxmoxve
from pulumi_proxmoxve import download

from talos_stacks.machineconfig import DiskImage, disk_image
from talos_stacks.pulumi_state import resource_kind, resource_name
from talos_stacks.topology import Node

from ..base import PlatformArgs
from .provider import provider, settings_of


class Platform(pulumi.ComponentResource):
    """The provider, the resource pool and the boot images.

    Each image is downloaded once per host, or once in total if the image datastore is shared.
    """

    provider: pulumi.ProviderResource
    pool: proxmoxve.PoolLegacy

    def __init__(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("talos-stacks:proxmox:Platform", name, None, opts)
        self._args = args
        self._settings = settings = settings_of(args.topology)
        self.provider = provider(name, settings, args.config, self)
        self.pool = proxmoxve.PoolLegacy(
            "pool",
            pool_id=settings.pool or args.topology.name,
            comment=f"Talos cluster {args.topology.name}",
            opts=pulumi.ResourceOptions(parent=self, provider=self.provider),
        )
        self._images: dict[tuple[str, str], download.File] = {}
        for node in args.topology.nodes:
            self.image(node)
        for line in describe_migrated_vms(args):
            pulumi.log.info(line)
        self.register_outputs({"images": [image.id for image in self._images.values()]})

    def image(self, node: Node) -> download.File:
        """Return a node's boot image, and download it unless its host or shared datastore already gets it."""
        settings, boot = self._settings, self._disk_image(node)
        location = settings.image_datastore if settings.shares_images else settings.host_of(node)
        key = (location, boot.file_name)
        if key not in self._images:
            registered = self._args.registered[self._args.schematics[node.name]]
            self._images[key] = download.File(
                f"{location}-{boot.file_name}",
                node_name=settings.image_host_of(node),
                datastore_id=self._settings.image_datastore,
                content_type=boot.content_type,
                file_name=boot.file_name,
                # The Image Factory serves an image only after its schematic is registered.
                url=registered.apply(lambda _: boot.url),
                opts=pulumi.ResourceOptions(parent=self, provider=self.provider),
            )
        return self._images[key]

    def _disk_image(self, node: Node) -> DiskImage:
        topology = self._args.topology
        return disk_image(
            topology.image_factory,
            self._settings.image_platform,
            self._args.schematics[node.name],
            topology.talos_of(node),
            image_format=self._settings.image_format,
            architecture=topology.architecture_of(node),
            secure_boot=topology.image_of(node).secure_boot,
        )


def describe_migrated_vms(args: PlatformArgs) -> Iterator[str]:
    """Describe each VM that is not on its configured host, because a user or Proxmox VE has migrated it."""
    hosts = {
        resource_name(resource): resource["outputs"].get("nodeName")
        for resource in args.state
        if resource_kind(resource) == "VmLegacy" and resource.get("outputs")
    }
    for node in args.topology.nodes:
        configured, host = settings_of(args.topology).host_of(node), hosts.get(node.name)
        if host not in (None, configured):
            yield (
                f"the VM of {node.name} is on {host}, but the stack file says {configured}; it is not moved:"
                f" migrate it in Proxmox VE, or recreate it with `talos-stacks replace {node.name}`"
            )
