"""Validate what a cluster says about its images, before its nodes and their addresses are known."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.topology.error_recovery import Draft
from talos_stacks.topology.introspection import topology_model
from talos_stacks.topology.loader import TopologyError
from talos_stacks.topology.node_ranges import expand_nodes, mapping
from talos_stacks.topology.parsing import parse, run_rules
from talos_stacks.topology.platforms import PLATFORMS, bare_metal
from talos_stacks.topology.rules import RULES, images, versions
from talos_stacks.topology.topology import DEFAULT_IMAGE, Topology

_KEYS = ("versions", "architecture", "imageFactory", "images")
_CHECKS = (versions.check_talos_version, images.check_extensions, images.check_image_source)
_EXAMPLE = {
    "name": "example",
    "network": {"nodes": "192.0.2.0/24"},
    "nodes": [{"name": "example", "role": "controlplane", "address": "192.0.2.1"}],
}


def image_settings(cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys of a raw cluster that determine its images."""
    settings = {key: cluster[key] for key in _KEYS if key in cluster}
    platform = mapping(cluster.get("platform"))
    if creates_machines(cluster):  # Its settings do not matter here, and may hold values that are not known yet.
        platform = {"kind": bare_metal.PLATFORM.kind}
    return {**settings, "platform": platform}


def creates_machines(cluster: Mapping[str, Any]) -> bool:
    """Return whether a raw cluster is on a platform that creates its machines, and uploads their images."""
    kind = mapping(cluster.get("platform")).get("kind")
    return any(kind == name and platform.provider for name, platform in PLATFORMS.items())


def load_image_settings(settings: Mapping[str, Any]) -> Topology:
    """Return a topology with the ``image_settings`` and one example node. Raises TopologyError."""
    draft = Draft({**_EXAMPLE, **settings})
    errors, topology = parse(draft, topology_model(bare_metal.PLATFORM.kind))
    if topology is not None:
        errors += run_rules((rule for rule in RULES if rule.check in _CHECKS), topology, draft)[0]
    if errors or topology is None:
        raise TopologyError(errors)
    return topology


def is_image_used(name: str, cluster: Mapping[str, Any]) -> bool:
    """Return whether a node of a raw cluster uses an image. If it has no nodes yet, any image may be used."""
    if not cluster.get("nodes"):
        return True
    nodes = map(mapping, expand_nodes(cluster).cluster["nodes"])
    return any((node.get("image") or DEFAULT_IMAGE) == name for node in nodes)
