"""Inputs of the Kubernetes resource, and how they are compared with the state."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.lifecycle.node.spec import NodeInputs
from talos_stacks.lifecycle.provider.inputs import ResourceInputs, check_inputs, wire, wire_seconds
from talos_stacks.lifecycle.provider.unknown import UNKNOWN
from talos_stacks.versions import read_version


@dataclass(frozen=True)
class NodeImages(NodeInputs):
    """A node and its target images, by component name."""

    images: Mapping[str, str] = field(metadata=wire("images", dict))


@dataclass(frozen=True)
class KubernetesTarget(ResourceInputs):
    """The target Kubernetes version of a cluster. ``timeout`` is in seconds, for each step.

    ``cluster_exists`` means that the cluster already exists. A new cluster gets its version with the first machine
    configs.
    """

    version: str = field(metadata=wire("version", str))
    members: tuple[NodeImages, ...] = field(
        metadata=wire(
            "nodes",
            list,
            decode=lambda nodes: tuple(map(NodeImages.of, nodes)),
            encode=lambda members: [member.properties() for member in members],
        )
    )
    timeout: float = field(metadata=wire_seconds("timeout"))
    cluster_exists: bool = field(metadata=wire("living", bool))

    @property
    def control_planes(self) -> tuple[NodeImages, ...]:
        """The control plane nodes, which are upgraded first."""
        return tuple(member for member in self.members if member.is_control_plane)

    @property
    def in_order(self) -> tuple[NodeImages, ...]:
        """All nodes, in the order in which their kubelets are upgraded."""
        return (*self.control_planes, *(member for member in self.members if not member.is_control_plane))


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the property and the reason for each invalid input. Unknown values pass."""
    yield from check_inputs(inputs, KubernetesTarget.property_types(), "Kubernetes")
    version = inputs.get("version")
    if isinstance(version, str) and read_version(version) is None:
        yield "version", f"{version} is not a version such as v1.35.4"


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the properties that differ from the state. A new node is no change: it joins with the target version."""
    diffs = [] if inputs.get("version") in (state.get("version"), UNKNOWN) else ["version"]
    before = _images(state.get("nodes"))
    after = _images(inputs.get("nodes"))
    if any(before[name] != images for name, images in after.items() if name in before and images is not UNKNOWN):
        diffs.append("nodes")
    return diffs


def _images(nodes: Any) -> dict[str, Any]:
    return {node["node"]: node["images"] for node in nodes} if isinstance(nodes, list) else {}
