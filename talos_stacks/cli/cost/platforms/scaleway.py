"""Scaleway: Instances with their volumes and boot images, the public gateway, the load balancer, and a foundation."""

from collections.abc import Iterable, Iterator

from talos_stacks.cli.cost.bill import Part
from talos_stacks.machineconfig import Schematic
from talos_stacks.topology import ScalewayNode, ScalewaySettings, Topology
from talos_stacks.topology.platforms.scaleway.foundation import Foundation
from talos_stacks.topology.platforms.scaleway.node import BlockVolume

_BLOCK_STORAGE = "Block Storage {}K"
_OBJECT_STORAGE = "Object Storage"
_SECRET = "Secret Manager"  # noqa: S105 - a product
_ROOT = {"sbs_volume": _BLOCK_STORAGE.format(5), "l_ssd": "Local Storage"}


def place(topology: Topology) -> str:
    """Return the zone."""
    return _settings(topology).zone


def parts(topology: Topology) -> Iterator[Part]:
    """Yield what the Instances share, then each with what belongs to it alone."""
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
            yield Part(f"{node.name} root volume", _ROOT[root.type], root.size)
            yield from (_volume(f"{node.name} {name}", each) for name, each in _volumes(node))


def below(foundation: Foundation) -> Iterator[Part]:
    """Yield what a cluster stands on, as far as it is made."""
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
    yield from (Part(f"bucket {name}", _OBJECT_STORAGE) for name, each in foundation.buckets.items() if not each.id)
    if foundation.registry and not foundation.registry.id:
        yield Part("registry", "Container Registry")
    yield from (Part(f"secret {name}", _SECRET) for name, each in foundation.secrets.items() if not each.id)


def _boot_images(topology: Topology) -> Iterable[str]:
    """Return a name for each image that is made: those that differ in their name alone are one."""
    distinct = {
        (Schematic.of(topology.image_of(node)).id, topology.architecture_of(node)): node.image
        for node in topology.nodes
    }
    return distinct.values()


def _volumes(node: ScalewayNode) -> Iterator[tuple[str, BlockVolume]]:
    if node.ephemeral:
        yield "ephemeral", node.ephemeral
    yield from node.volumes.items()


def _volume(name: str, volume: BlockVolume) -> Part:
    return Part(name, _BLOCK_STORAGE.format(volume.iops // 1000), volume.size)


def _settings(topology: Topology) -> ScalewaySettings:
    assert isinstance(topology.platform, ScalewaySettings)  # noqa: S101 - PLATFORMS has chosen this module by its kind
    return topology.platform
