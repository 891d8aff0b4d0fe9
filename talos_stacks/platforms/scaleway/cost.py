"""Billable Scaleway resources: Instances, volumes, boot images, the gateway, the load balancer and a foundation."""

from collections.abc import Iterable, Iterator

lazy from talos_stacks.machineconfig import Schematic
lazy from talos_stacks.platforms.bill import Part
lazy from talos_stacks.topology import ScalewayNode, ScalewaySettings, Topology
lazy from talos_stacks.topology.platforms.scaleway.foundation import Foundation
lazy from talos_stacks.topology.platforms.scaleway.settings import BlockVolume

_BLOCK_STORAGE = "Block Storage {}K"
_OBJECT_STORAGE = "Object Storage"
_SECRET = "Secret Manager"  # noqa: S105 - a product name
_ROOT_VOLUME_PRODUCTS = {"sbs_volume": _BLOCK_STORAGE.format(5), "l_ssd": "Local Storage"}


def location(topology: Topology) -> str:
    return _settings(topology).zone


def parts(topology: Topology) -> Iterator[Part]:
    settings = _settings(topology)
    if settings.makes_a_network:
        yield Part("gateway", settings.gateway.type)
    if settings.load_balancer:
        yield Part("load balancer", settings.load_balancer)
    yield Part("bucket for boot images", _OBJECT_STORAGE)
    yield from (Part(f"boot image {name}", "Block Storage Snapshot") for name in _boot_images(topology))
    for node in topology.nodes:
        if isinstance(node, ScalewayNode):
            yield Part(node.name, node.type)
            root = settings.root_volume_of(node)
            yield Part(f"{node.name} root volume", _ROOT_VOLUME_PRODUCTS[root.type], root.size)
            if node.ephemeral:
                yield _volume(f"{node.name} ephemeral", node.ephemeral)
            yield from (_volume(f"{node.name} {name}", volume) for name, volume in node.volumes.items())


def foundation_parts(foundation: Foundation) -> Iterator[Part]:
    """Yield the resources that a foundation creates. Existing ones that it references by id are left out."""
    gateway, database = foundation.gateway, foundation.database
    if gateway and not gateway.id:
        yield Part("gateway", gateway.type)
    if database and not database.id:
        nodes = ("database", "database standby") if database.high_availability else ("database",)
        yield from (Part(name, database.type) for name in nodes)
        if database.volume:
            yield Part("database volume", _BLOCK_STORAGE.format(database.volume.iops // 1000), database.volume.size)
    if database and not database.password.secret:
        yield Part("database password", _SECRET)
    yield from (Part(f"bucket {name}", _OBJECT_STORAGE) for name, bucket in foundation.buckets.items() if not bucket.id)
    if foundation.registry and not foundation.registry.id:
        yield Part("registry", "Container Registry")
    yield from (Part(f"secret {name}", _SECRET) for name, secret in foundation.secrets.items() if not secret.id)


def _boot_images(topology: Topology) -> Iterable[str]:
    """Return one name per boot image and zone. Images that differ only in name are built once."""
    settings = _settings(topology)
    distinct = {}
    for node in topology.nodes:
        zone = settings.zone_of(node)
        name = node.image if zone == settings.zone else f"{node.image} in {zone}"
        distinct[Schematic.of(topology.image_of(node)).id, topology.architecture_of(node), zone] = name
    return distinct.values()


def _volume(name: str, volume: BlockVolume) -> Part:
    return Part(name, _BLOCK_STORAGE.format(volume.iops // 1000), volume.size)


def _settings(topology: Topology) -> ScalewaySettings:
    assert isinstance(topology.platform, ScalewaySettings)  # noqa: S101 - PLATFORMS selected this module by kind
    return topology.platform
