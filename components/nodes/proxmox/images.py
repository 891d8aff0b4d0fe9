"""Download boot images under file names that no other stack uses."""

import hashlib

import pulumi
from pulumi_proxmoxve import download

from talos_stacks.clients.image_factory import BUILD_SECONDS, FactoryError, ImageFactory
from talos_stacks.clients.proxmox import ProxmoxError
from talos_stacks.machineconfig import DiskImage
from talos_stacks.state import StateIndex
from talos_stacks.topology import Node

from ..base import PlatformArgs, image_seconds
from .provider import settings_of
from .queries import Queries

_IGNORED = ("overwrite", "uploadTimeout")
"""Inputs whose change must not update a file that is already downloaded."""


class Images:
    """Downloads each image once per host, or once in total if the image datastore is shared.

    A file's name has a digest of the stack's pool, which is unique in the Proxmox cluster, and of all inputs that
    replace the file. So a replacement never meets its predecessor. ``delete_before_replace`` is no alternative, because
    Pulumi would then also replace the VMs whose ``disks`` refer to the file.
    """

    def __init__(self, args: PlatformArgs, opts: pulumi.ResourceOptions) -> None:
        """``opts`` must depend on the pool, whose creation fails if another stack has it."""
        self._args, self._opts, self._settings = args, opts, settings_of(args.topology)
        state = StateIndex(args.state)
        self._deployed = {name: file.inputs for name, file in state.recorded("File").items()}
        self._ids = {name: str(file.id) for name, file in state.existing("File").items()}
        self._unchanged: dict[str, str | None] = {}
        """The ID of each registered file that this update does not download."""
        self.files: dict[str, download.File] = {}
        build = pulumi.ResourceHook("build a boot image", self._build)
        self._hooks = pulumi.ResourceHookBinding(before_create=[build])
        for name, file in state.recorded("File").items():
            if file.inputs["nodeName"] in args.outage.offline and file.urn not in args.outage.urns:
                self._keep(name)

    def is_available(self, node: Node) -> bool:
        return self._host_of(node) not in self._args.outage.offline

    def _host_of(self, node: Node) -> str:
        """Return the host that downloads a node's image. Any online one can do that for a shared datastore."""
        settings, offline = self._settings, self._args.outage.offline
        host = settings.image_host_of(node)
        if settings.shares_images and host in offline:
            others = map(settings.host_of, self._args.topology.nodes)
            return min((other for other in others if other not in offline), default=host)
        return host

    def file(self, node: Node) -> download.File:
        """Return a node's boot image, and download it unless its host or shared datastore already gets it."""
        settings, boot = self._settings, self._args.disk_image(node, self._settings.image_format)
        location = settings.image_datastore if settings.shares_images else settings.host_of(node)
        name = f"{location}-{boot.file_name}"
        if node.hold and (kept := self._keep_files_of(node)):
            return kept[0]
        if name not in self.files:
            host = self._host_of(node)
            registered = self._args.registered[self._args.schematics[node.name]]
            file_name = self._file_name(name, location, host, boot)
            if self._ids.get(name, "").endswith(f"/{file_name}"):
                self._unchanged[name] = self._ids[name]
            self.files[name] = download.File(
                name,
                node_name=host,
                datastore_id=settings.image_datastore,
                content_type=boot.content_type,
                file_name=file_name,
                # The Image Factory serves an image only after its schematic is registered.
                url=registered.apply(lambda _: boot.url),
                # Otherwise a rebuilt image of another size would replace the file under the same name.
                overwrite=False,
                # A file with this stack's name is what an interrupted download left.
                overwrite_unmanaged=file_name != boot.file_name or None,
                upload_timeout=image_seconds(self._args.topology),
                opts=pulumi.ResourceOptions.merge(
                    self._opts, pulumi.ResourceOptions(ignore_changes=[*_IGNORED], hooks=self._hooks)
                ),
            )
        return self.files[name]

    async def _build(self, args: pulumi.ResourceHookArgs) -> None:
        """Have the Image Factory build an image that Proxmox VE is about to download.

        The provider first has Proxmox VE request the file's size, and the Image Factory answers only after the build.
        Proxmox VE waits 180 seconds for that, or 30 if the endpoint forwards the call to another host.

        A failure is only a warning, because Proxmox VE may reach an Image Factory that this host does not.
        """
        url = (args.new_inputs or {})["url"]
        try:
            async with ImageFactory(self._args.topology.image_factory, timeout=BUILD_SECONDS) as factory:
                await factory.build(url)
        except FactoryError as error:
            pulumi.log.warn(
                f"{args.name}: the Image Factory has not confirmed that this boot image is built ({error}); if its"
                " download times out, wait a few minutes for the build, and run `talos-stacks up` again"
            )

    async def require_for_successor(self, node: Node, queries: Queries) -> None:
        """Raise ``pulumi.RunError`` if the state has the image of a VM that is replaced, and its datastore does not.

        An image that this update downloads needs no check, because the old VM is deleted only after the download.
        """
        file = self.file(node)
        name = next(name for name in self.files if self.files[name] is file)
        if (file_id := self._unchanged.get(name)) is None:
            return
        host, datastore = self._settings.host_of(node), file_id.partition(":")[0]
        try:
            files = await queries.require(
                f"the boot image of {node.name}", lambda client: client.files(host, datastore)
            )
        except ProxmoxError as error:
            raise pulumi.RunError(
                f"no VM was changed: cannot check that {host} has the boot image {file_id} for the new VM of"
                f" {node.name}: {error}; run the same command again once Proxmox VE lists the files of {datastore}"
            ) from None
        if files is not None and file_id not in files:
            raise pulumi.RunError(
                f"no VM was changed: {node.name} cannot be created again, because {host} lacks its boot image"
                f" {file_id}; run `talos-stacks up --refresh`, which downloads it again"
            )

    def _keep_files_of(self, node: Node) -> list[download.File]:
        """Register the deployed files of a host that only held nodes use, because that host may be down."""
        host = self._settings.image_host_of(node)
        if any(self._settings.image_host_of(other) == host and not other.hold for other in self._args.topology.nodes):
            return []
        return [self._keep(name) for name, inputs in self._deployed.items() if inputs["nodeName"] == host]

    def _keep(self, name: str) -> download.File:
        if name not in self.files:
            inputs = self._deployed[name]
            self._unchanged[name] = self._ids.get(name)
            self.files[name] = download.File(
                name,
                node_name=inputs["nodeName"],
                datastore_id=inputs["datastoreId"],
                content_type=inputs["contentType"],
                url=inputs["url"],
                opts=pulumi.ResourceOptions.merge(self._opts, pulumi.ResourceOptions(ignore_changes=["*"])),
            )
        return self.files[name]

    def _file_name(self, name: str, location: str, host: str, boot: DiskImage) -> str:
        """Return a unique name. A file from an earlier release keeps its plain name until it is downloaded again."""
        topology, datastore = self._args.topology, self._settings.image_datastore
        plain = {"fileName": boot.file_name, "nodeName": host, "datastoreId": datastore, "url": boot.url}
        if plain.items() <= self._deployed.get(name, {}).items():
            return boot.file_name
        pool = self._settings.pool_of(topology.name)
        identity = " ".join((pool, location, host, datastore, boot.url))
        return f"{topology.name}-{hashlib.sha256(identity.encode()).hexdigest()[:8]}-{boot.file_name}"
