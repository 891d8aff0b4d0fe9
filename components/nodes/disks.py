"""Compare the disks of existing machines with the stack file, before anything changes."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.disk_settings import VolumeSettings, volume_settings
from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.state import Resource, StateIndex, StateResource
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.scaleway import current_volumes
from talos_stacks.topology import Topology

from .base import OutputsLookup, PlatformModule, ResizableDisk

_BOOT_PARTITIONS = 3 << 30
"""More bytes than Talos takes in front of the volumes on a system disk."""


def check_disk_sizes(module: PlatformModule, topology: Topology, state: Sequence[Resource]) -> Iterator[Finding]:
    """Yield an error for each disk that is smaller in the stack file than in the Pulumi state."""
    known = outputs_in(state)
    for node in topology.nodes:
        for disk in module.disks(topology, node, known):
            if disk.current_size and disk.desired_size < disk.current_size:
                yield Finding.at(
                    disk.location,
                    disk.desired_size,
                    f"is less than the current size on {node.name} ({disk.current_size:.0f}), and a disk can only grow",
                    f"set it back to {disk.current_size:.0f}, or run `talos-stacks pulumi refresh` if the disk never"
                    " reached that size; for a smaller disk, retire the node, which erases its disks, and add it again"
                    " (docs/how-to/nodes.md#retire-a-node)",
                )


def nodes_gaining_disks(module: PlatformModule, topology: Topology, state: Sequence[Resource]) -> set[str]:
    known = outputs_in(state)
    names = set()
    for node in topology.nodes:
        if any(disk.desired_size > (disk.current_size or 0) for disk in module.disks(topology, node, known)):
            names.add(node.name)
    return names


def growing_volumes(
    module: PlatformModule, topology: Topology, state: Sequence[Resource], deployed: DeployedState
) -> dict[str, dict[str, int]]:
    """Return the volumes that need a reboot to fill a larger disk, by node. Each has the bytes of that disk.

    A patch's volume has 0 if only the node knows which disk it is on. The node's data disks are then listed too, so
    that the update can wait for their sizes.

    An unfinished update may have resized a disk already, so all disks count on the nodes that it set out to grow.
    """
    growing = {}
    for name, disks, volumes in _deployed_nodes(module, topology, state, deployed):
        sizes = _growing_on(disks, volumes, is_resumed=name in deployed.begun.growing)
        if 0 in sizes.values():
            sizes |= {disk.volume: disk.desired_size * disk.unit for disk in disks if disk.volume and disk.current_size}
        if sizes:
            growing[name] = sizes
    return growing


def describe_unfilled_disks(
    module: PlatformModule, topology: Topology, state: Sequence[Resource], deployed: DeployedState
) -> Iterator[str]:
    """Describe each volume of a patch that may have filled a growing data disk, but that Talos does not grow."""
    for name, disks, volumes in _deployed_nodes(module, topology, state, deployed):
        fixed = [volume for volume in volumes if volume.is_partition and not (volume.grows or volume.size_limit)]
        for disk in disks:
            is_growing = disk.current_size and disk.desired_size > disk.current_size
            if not disk.volume or not is_growing or any(volume.id == disk.volume for volume in volumes):
                continue
            for volume in fixed:
                if _may_be_on(volume, disk, disks):
                    yield (
                        f"if the volume {volume.id} of {name} is on the larger disk {disk.volume.removeprefix('u-')},"
                        " it grows only if its patch has `grow: true` under `provisioning`"
                    )


def _deployed_nodes(
    module: PlatformModule, topology: Topology, state: Sequence[Resource], deployed: DeployedState
) -> Iterator[tuple[str, list[ResizableDisk], list[VolumeSettings]]]:
    """Yield the name, the disks and the deployed volumes of each node whose disks may be growing."""
    known = outputs_in(state)
    for node in topology.nodes:
        if node.hold or node.name not in deployed.nodes:
            continue
        disks = list(module.disks(topology, node, known))
        is_growing = any(disk.current_size and disk.desired_size > disk.current_size for disk in disks)
        if is_growing or node.name in deployed.begun.growing:
            yield node.name, disks, list(volume_settings(deployed.nodes[node.name].configuration))


def _growing_on(
    disks: Sequence[ResizableDisk], volumes: Sequence[VolumeSettings], *, is_resumed: bool
) -> dict[str, int]:
    sizes: dict[str, int] = {}
    for disk in disks:
        if not disk.current_size or (disk.desired_size <= disk.current_size and not is_resumed):
            continue
        old_size = 0 if is_resumed else int(disk.current_size * disk.unit)
        for volume in volumes:
            if not _gains_room(volume, disk, old_size):
                continue
            if _is_on(volume, disk):
                sizes[volume.id] = disk.desired_size * disk.unit
            elif _may_be_on(volume, disk, disks):
                sizes.setdefault(volume.id, 0)
    return sizes


def _is_on(volume: VolumeSettings, disk: ResizableDisk) -> bool:
    return volume.id == disk.volume if disk.volume else volume.is_on_system_disk


def _may_be_on(volume: VolumeSettings, disk: ResizableDisk, disks: Sequence[ResizableDisk]) -> bool:
    """Return whether a patch's selector may have matched a disk. The platform does not report what Talos sees of it."""
    if not volume.selector or any(_is_on(volume, other) for other in disks):
        return False
    return evaluate(volume.selector, disk={}, system_disk=not disk.volume) is not False


def _gains_room(volume: VolumeSettings, disk: ResizableDisk, old_size: int) -> bool:
    old_room = max(old_size - (0 if disk.volume else _BOOT_PARTITIONS), 0)
    return volume.grown_size(disk.desired_size * disk.unit) > volume.grown_size(old_room)


def outputs_in(state: Sequence[Resource]) -> OutputsLookup:
    index = StateIndex(state)
    outputs = {(resource.kind, resource.name): _applied(resource) for resource in index if resource.exists}
    outputs |= {("Volume", name): _applied(volume) for name, volume in current_volumes(index).items() if volume.exists}
    return lambda kind, name: outputs.get((kind, name), {})


def _applied(resource: StateResource) -> Mapping[str, Any]:
    """Return a resource's outputs. After a failed update, only its inputs have the sizes from before."""
    return {**resource.outputs, **(resource.inputs if resource.update_error else {})}
