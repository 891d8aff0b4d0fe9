"""Compare the disks of existing machines with the stack file, before anything changes."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.disk_settings import VolumeSettings, volume_settings
from talos_stacks.pulumi_state import Resource, StateIndex, StateResource
from talos_stacks.topology import Topology

from .base import OutputsLookup, PlatformModule, ResizableDisk

_BOOT_PARTITIONS = 3 << 30
"""More bytes than Talos takes in front of the volumes on a system disk."""


def check_disk_sizes(module: PlatformModule, topology: Topology, state: Sequence[Resource]) -> Iterator[Finding]:
    """Yield an error for each disk that is smaller in the stack file than in the Pulumi state."""
    known = _outputs_in(state)
    for node in topology.nodes:
        for disk in module.disks(topology, node, known):
            if disk.current_size and disk.desired_size < disk.current_size:
                yield Finding.at(
                    disk.location,
                    disk.desired_size,
                    f"is less than the current size on {node.name} ({disk.current_size:.0f}), and a disk can only grow",
                    f"set it back to {disk.current_size:.0f}, or run `talos-stacks pulumi refresh` if the"
                    " disk never reached that size; for a"
                    " smaller disk, retire the node and add it again (docs/how-to/nodes.md#retire-a-node)",
                )


def nodes_gaining_disks(module: PlatformModule, topology: Topology, state: Sequence[Resource]) -> set[str]:
    """Return the nodes whose machines get a new or a larger disk."""
    known = _outputs_in(state)
    names = set()
    for node in topology.nodes:
        if any(disk.desired_size > (disk.current_size or 0) for disk in module.disks(topology, node, known)):
            names.add(node.name)
    return names


def growing_volumes(
    module: PlatformModule, topology: Topology, state: Sequence[Resource], deployed: DeployedState
) -> dict[str, dict[str, int]]:
    """Return the volumes that need a reboot to fill a larger disk, by node. Each has the bytes of that disk.

    An unfinished update may have resized a disk already, so all disks count on the nodes that it set out to grow.
    """
    known = _outputs_in(state)
    growing: dict[str, dict[str, int]] = {}
    for node in topology.nodes:
        if node.hold or node.name not in deployed.nodes:
            continue
        is_resumed = node.name in deployed.begun.growing
        for disk in module.disks(topology, node, known):
            if not disk.current_size or (disk.desired_size <= disk.current_size and not is_resumed):
                continue
            old_size = 0 if is_resumed else int(disk.current_size * disk.unit)
            for volume in volume_settings(deployed.nodes[node.name].configuration):
                if _gains_room(volume, disk, old_size):
                    growing.setdefault(node.name, {})[volume.id] = disk.desired_size * disk.unit
    return growing


def describe_unfilled_disks(
    module: PlatformModule, topology: Topology, state: Sequence[Resource], deployed: DeployedState
) -> Iterator[str]:
    """Describe each growing data disk without a volume of its name. Only Talos knows whether another one is on it."""
    known = _outputs_in(state)
    for node in topology.nodes:
        if node.hold or node.name not in deployed.nodes:
            continue
        for disk in module.disks(topology, node, known):
            if not disk.volume or not disk.current_size or disk.desired_size <= disk.current_size:
                continue
            if all(volume.id != disk.volume for volume in volume_settings(deployed.nodes[node.name].configuration)):
                yield (
                    f"no reboot is planned for the larger disk {disk.volume.removeprefix('u-')} of {node.name}, so a"
                    " volume that a patch puts on it keeps its size; afterwards, `talos-stacks status` names each"
                    f" volume that can grow into unused room, and `talos-stacks reboot {node.name}` fills it"
                )


def _gains_room(volume: VolumeSettings, disk: ResizableDisk, old_size: int) -> bool:
    is_on_disk = volume.id == disk.volume if disk.volume else volume.is_on_system_disk
    old_room = max(old_size - (0 if disk.volume else _BOOT_PARTITIONS), 0)
    return is_on_disk and volume.grown_size(disk.desired_size * disk.unit) > volume.grown_size(old_room)


def _outputs_in(state: Sequence[Resource]) -> OutputsLookup:
    outputs = {(resource.kind, resource.name): _applied(resource) for resource in StateIndex(state) if resource.exists}
    return lambda kind, name: outputs.get((kind, name), {})


def _applied(resource: StateResource) -> Mapping[str, Any]:
    """Return a resource's outputs. After a failed update, only its inputs have the sizes from before."""
    return {**resource.outputs, **(resource.inputs if resource.update_error else {})}
