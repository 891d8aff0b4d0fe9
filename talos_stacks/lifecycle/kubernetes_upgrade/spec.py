"""Inputs of the Kubernetes resource, and how they are compared with the state."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.lifecycle.inputs import NOT_STORED, UNKNOWN, ResourceInputs, check_inputs, wire, wire_seconds
from talos_stacks.lifecycle.node.spec import HOLD, NodeInputs
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.workload.spec import HealthChecks
from talos_stacks.machinery.releases.versions import read_version
from talos_stacks.state.differences import Group


@dataclass(frozen=True)
class NodeImages(NodeInputs):
    """A node and its target images, by component name."""

    images: Mapping[str, str] = field(metadata=wire("images", dict))


def _read_order(stored: Mapping[str, Any]) -> RolloutOrder:
    groups = (
        Group(dict(zip(group["nodes"], group["roles"], strict=True)), group["limit"]) for group in stored["groups"]
    )
    return RolloutOrder(tuple(groups), stored["soak"])


def _write_order(order: RolloutOrder) -> dict[str, Any]:
    """Use lists, because Pulumi sorts the keys of a mapping."""
    groups = [
        {"nodes": [*group.roles], "roles": [*group.roles.values()], "limit": group.limit} for group in order.groups
    ]
    return {"groups": groups, "soak": order.soak}


@dataclass(frozen=True)
class KubernetesTarget(ResourceInputs):
    """The target Kubernetes version of a cluster. ``timeout`` is in seconds, for each step.

    ``cluster_exists`` means that the cluster already exists. A new cluster gets its version with the first machine
    configs. Without an ``order``, the kubelets are upgraded one at a time. ``health_checks`` are for its gates.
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
    order: RolloutOrder | None = field(
        default=None, metadata=wire("order", dict, decode=_read_order, encode=_write_order, optional=True)
    )
    health_checks: HealthChecks = field(default=HealthChecks(), metadata=NOT_STORED)

    @property
    def control_planes(self) -> tuple[NodeImages, ...]:
        return tuple(member for member in self.members if member.is_control_plane)

    @property
    def in_order(self) -> tuple[NodeImages, ...]:
        """All nodes, control planes first."""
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
    after = _images(inputs.get("nodes"), without_held=True)
    if any(before[name] != images for name, images in after.items() if name in before and images is not UNKNOWN):
        diffs.append("nodes")
    return diffs


def _images(nodes: Any, *, without_held: bool = False) -> dict[str, Any]:
    if not isinstance(nodes, list):
        return {}
    return {node["node"]: node["images"] for node in nodes if not (without_held and node.get(HOLD))}
