"""What the VMs of a cluster share."""

from collections.abc import Iterator

import pulumi
import pulumi_proxmoxve as proxmoxve
from pulumi_proxmoxve import download

from talos_stacks.machineconfig import DiskImage, disk_image
from talos_stacks.topology import Node

from ..base import PlatformArgs
from .provider import provider, settings_of


class Platform(pulumi.ComponentResource):
    """Owns the provider, the pool of the VMs, and one boot image for each distinct schematic and place.

    A place is a Proxmox node, or the datastore where its hosts share it.
    """

    provider: pulumi.ProviderResource
    pool: proxmoxve.PoolLegacy

    def __init__(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Download each image once."""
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
        for line in elsewhere(args):
            pulumi.log.info(line)
        self.register_outputs({"images": [image.id for image in self._images.values()]})

    def image(self, node: Node) -> download.File:
        """Return the boot image of a node; nodes with the same schematic and place share it."""
        settings, boot = self._settings, self._disk_image(node)
        place = settings.image_datastore if settings.shares_images else settings.host_of(node)
        key = (place, boot.file_name)
        if key not in self._images:
            registered = self._args.registered[self._args.schematics[node.name]]
            self._images[key] = download.File(
                f"{place}-{boot.file_name}",
                node_name=settings.image_host_of(node),
                datastore_id=self._settings.image_datastore,
                content_type=boot.content_type,
                file_name=boot.file_name,
                # The factory serves an image of a schematic only after it was registered there.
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


def elsewhere(args: PlatformArgs) -> Iterator[str]:
    """Say which VMs are not on the host that the stack file names: somebody, or Proxmox VE itself, has moved them."""
    hosts = {
        each["urn"].rpartition("::")[2]: each["outputs"].get("nodeName")
        for each in args.state
        if each["type"].endswith(":VmLegacy") and each.get("outputs")
    }
    for node in args.topology.nodes:
        named, host = settings_of(args.topology).host_of(node), hosts.get(node.name)
        if host not in (None, named):
            yield (
                f"the VM of {node.name} is on {host}, and not on {named} as the stack file says: it stays there;"
                f" migrate it in Proxmox VE, or let `talos-stacks replace {node.name}` make it anew"
            )
