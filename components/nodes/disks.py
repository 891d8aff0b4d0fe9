"""Disks of machines that are there: they can grow. One that would shrink is refused before anything changes."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.topology import Topology

from .base import PlatformModule


def too_small(module: PlatformModule, topology: Topology, state: Sequence[Mapping[str, Any]]) -> Iterator[Finding]:
    """Yield the disks that the stack file has smaller than they are; ``state`` are the resources of the last run."""
    outputs = {
        (each["type"].rpartition(":")[2], each["urn"].rpartition("::")[2]): each.get("outputs") or {} for each in state
    }
    for node in topology.nodes:
        for disk in module.disks(topology, node, lambda kind, name: outputs.get((kind, name), {})):
            if disk.has and disk.wanted < disk.has:
                yield Finding.at(
                    disk.place,
                    disk.wanted,
                    f"is less than {node.name} has there ({disk.has:.0f}): a disk can only grow",
                    f"put {disk.has:.0f} back; if it never became that large, `pulumi refresh` sees that; to have a"
                    " smaller one, retire the node and add it again (docs/operations.md, Retiring a node)",
                )
