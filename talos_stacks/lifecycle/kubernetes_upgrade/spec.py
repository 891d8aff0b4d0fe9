"""The Kubernetes of a cluster, as a resource: its properties, and what a change of them means."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes
from talos_stacks.lifecycle.provider.unknown import UNKNOWN
from talos_stacks.versions import read_version


@dataclass(frozen=True)
class Member:
    """A machine and the image of each component that it shall run, by the component's name."""

    machine: Machine
    is_control_plane: bool
    images: Mapping[str, str]


@dataclass(frozen=True)
class Kubernetes:
    """What the machines of a cluster shall run; ``timeout`` is that of each step, in seconds.

    ``living``: the cluster was there before. A new one gets it with the first configurations.
    """

    version: str
    members: tuple[Member, ...]
    timeout: float
    living: bool

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Kubernetes":
        """Take checked inputs."""
        members = (
            Member(Machine(each["node"], each["address"]), each["machineType"] == "controlplane", each["images"])
            for each in inputs["nodes"]
        )
        return cls(inputs["version"], tuple(members), float(inputs["timeout"]), bool(inputs["living"]))

    @property
    def control_planes(self) -> tuple[Member, ...]:
        """Those that run the API, the first to be changed."""
        return tuple(member for member in self.members if member.is_control_plane)

    @property
    def in_order(self) -> tuple[Member, ...]:
        """All of them, as their kubelets are changed."""
        return (*self.control_planes, *(member for member in self.members if not member.is_control_plane))


_KINDS: Kinds = {"version": str, "nodes": list, "timeout": (int, float), "living": bool}


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield what is wrong with inputs: property and reason. What is not known yet is right."""
    yield from mistakes(inputs, _KINDS, "Kubernetes")
    version = inputs.get("version")
    if isinstance(version, str) and read_version(version) is None:
        yield "version", f"{version} is not a version, such as v1.35.4"


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return what differs from what is on record or was seen by a refresh.

    A machine that is new joins with what is wanted: it changes nothing.
    """
    found = [] if inputs.get("version") in (state.get("version"), UNKNOWN) else ["version"]
    before = _images(state.get("nodes"))
    after = _images(inputs.get("nodes"))
    if any(before[name] != images for name, images in after.items() if name in before and images is not UNKNOWN):
        found.append("nodes")
    return found


def _images(nodes: Any) -> dict[str, Any]:
    return {each["node"]: each["images"] for each in nodes} if isinstance(nodes, list) else {}
