"""Boot images: from the Image Factory through object storage to a snapshot, and an image of it."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any

import pulumi
from pulumiverse_scaleway import block, instance
from pulumiverse_scaleway import object as storage

from talos_stacks.lifecycle.foundation_guard.spec import marks_of
from talos_stacks.machineconfig import disk_image
from talos_stacks.topology import Node

from ...resources.node import PACKAGE
from ..base import PlatformArgs
from .provider import Keys, object_storage, place_of, settings_of

_ARCHITECTURES = {"amd64": "x86_64", "arm64": "arm64"}
_GB = 10**9


class ImageFile(pulumi.CustomResource):
    """The file of an image in a bucket. It is looked at before it is uploaded, and is there when it is whole."""

    bucket: pulumi.Output[str]
    key: pulumi.Output[str]

    def __init__(self, name: str, properties: Mapping[str, Any], opts: pulumi.ResourceOptions) -> None:
        """Take what ``talos_stacks/lifecycle/images/spec.py`` describes."""
        super().__init__(f"{PACKAGE}:index:ImageFile", name, dict(properties), opts)


class Images:
    """One image for each distinct schematic and version, and each older one that an Instance was made from.

    An Instance whose image is gone counts as changed: the provider would replace it.
    """

    def __init__(self, args: PlatformArgs, opts: pulumi.ResourceOptions) -> None:
        """Make those that the nodes boot, and keep the others."""
        self._args, self._opts, self._place = args, opts, place_of(args.topology)
        self._storage = Keys("object-storage", self._place, args.config, pulumi.ResourceOptions(parent=opts.parent))
        self._bucket = storage.Bucket(
            "images",
            name=settings_of(args.topology).bucket_of(args.topology.name),
            # All that is in it can be had again.
            force_destroy=True,
            lifecycle_rules=[storage.BucketLifecycleRuleArgs(enabled=True, abort_incomplete_multipart_upload_days=1)],
            project_id=self._place.project,
            region=self._place.region,
            opts=opts,
        )
        self._made: dict[str, pulumi.Output[str]] = {}
        for node in args.topology.nodes:
            self.of(node)
        for name, url in in_use(args.state):
            if name not in self._made:
                self._made[name] = self._make(name, url)

    def of(self, node: Node) -> pulumi.Output[str]:
        """Return the id of a node's boot image."""
        topology, schematic = self._args.topology, self._args.schematics[node.name]
        boot = disk_image(
            topology.image_factory,
            topology.platform.image_platform,
            schematic,
            topology.talos_of(node),
            architecture=topology.architecture_of(node),
        )
        if boot.file_name not in self._made:
            # The factory serves an image of a schematic only after it was registered there.
            url = self._args.registered[schematic].apply(lambda _: boot.url)
            self._made[boot.file_name] = self._make(boot.file_name, url)
        return self._made[boot.file_name]

    def _make(self, name: str, url: pulumi.Input[str]) -> pulumi.Output[str]:
        place, topology, marks = self._place, self._args.topology, marks_of(pulumi.get_stack())
        roots = (settings_of(topology).root_volume_of(node).size for node in topology.nodes)
        file = ImageFile(
            name,
            {
                "url": url,
                "endpoint": object_storage(place),
                "region": place.region,
                "bucket": self._bucket.name,
                "key": name,
                "largest": min(roots) * _GB,
            },
            pulumi.ResourceOptions(parent=self._opts.parent, provider=self._storage),
        )
        snapshot = block.Snapshot(
            name,
            name=name,
            import_=block.SnapshotImportArgs(bucket=file.bucket, key=file.key),
            tags=marks,
            project_id=place.project,
            zone=place.zone,
            opts=self._opts,
        )
        image = instance.Image(
            name,
            name=name,
            root_volume_id=snapshot.id,
            architecture=_architecture(name),
            tags=marks,
            project_id=place.project,
            zone=place.zone,
            opts=self._opts,
        )
        return pulumi.Output.all(image.id, image.state).apply(partial(available, name))


def _architecture(name: str) -> str:
    """Return what Scaleway calls the processors of an image. Its name ends with what the Image Factory calls them."""
    return _ARCHITECTURES[name.removesuffix(".qcow2").rpartition("-")[2]]


def in_use(state: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, str]]:
    """Yield name and URL of each image on record that an Instance on record was made from."""
    servers, images, files = (_of(kind, state) for kind in ("Server", "Image", "ImageFile"))
    used = {server["inputs"].get("image") for server in servers.values()}
    for name, image in images.items():
        if image.get("id") in used and name in files:
            yield name, files[name]["inputs"]["url"]


def _of(kind: str, state: Sequence[Mapping[str, Any]]) -> Mapping[str, Mapping[str, Any]]:
    """Return the resources of a kind by name."""
    return {str(each["urn"].rpartition("::")[2]): each for each in state if each["type"].endswith(f":{kind}")}


def available(name: str, made: Sequence[str]) -> str:
    """Return the id of an image. The provider's wait also ends where the import of its snapshot has failed."""
    identity, state = made
    if state != "available":
        raise pulumi.RunError(
            f"image {name} is in state {state} at Scaleway, and no Instance can be made from it; have its snapshot"
            f" imported again: `pulumi state taint` with the URN of Snapshot {name}, then `up`"
        )
    return identity
