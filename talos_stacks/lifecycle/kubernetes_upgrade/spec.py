"""Inputs of the Kubernetes resource, and how they are compared with the state."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider.inputs import PropertyTypes, check_inputs
from talos_stacks.lifecycle.provider.unknown import UNKNOWN
from talos_stacks.versions import read_version


@dataclass(frozen=True)
class NodeImages:
    """A node and its target images, by component name."""

    machine: Machine
    is_control_plane: bool
    images: Mapping[str, str]


@dataclass(frozen=True)
class KubernetesTarget:
    """The target Kubernetes version of a cluster. ``timeout`` is in seconds, for each step.

    ``cluster_exists`` means that the cluster already exists. A new cluster gets its version with the first machine
    configs.
    """

    version: str
    members: tuple[NodeImages, ...]
    timeout: float
    cluster_exists: bool

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "KubernetesTarget":
        """Build it from validated inputs."""
        members = (
            NodeImages(Machine(node["node"], node["address"]), node["machineType"] == "controlplane", node["images"])
            for node in inputs["nodes"]
        )
        return cls(inputs["version"], tuple(members), float(inputs["timeout"]), bool(inputs["living"]))

    @property
    def control_planes(self) -> tuple[NodeImages, ...]:
        """The control plane nodes, which are upgraded first."""
        return tuple(member for member in self.members if member.is_control_plane)

    @property
    def in_order(self) -> tuple[NodeImages, ...]:
        """All nodes, in the order in which their kubelets are upgraded."""
        return (*self.control_planes, *(member for member in self.members if not member.is_control_plane))


_TYPES: PropertyTypes = {"version": str, "nodes": list, "timeout": (int, float), "living": bool}


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the property and the reason for each invalid input. Unknown values pass."""
    yield from check_inputs(inputs, _TYPES, "Kubernetes")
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
