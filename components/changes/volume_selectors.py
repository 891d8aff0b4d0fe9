"""The rules for the user volumes of running nodes: repaired disk selectors, and volumes that a node loses."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.disk_settings import is_selector_repair, volume_settings
from talos_stacks.machineconfig.paths import ConfigPath
from talos_stacks.machineconfig.pod_impact import ConfigPair, find_lost_storage
from talos_stacks.topology import Node, Topology

from .change import StackChange


def check_repaired_selectors(change: StackChange) -> Iterator[Finding]:
    """Warn that a Proxmox VE volume which never found its disk hides what pods have written to its path since."""
    for old, node in change.existing_nodes:
        volumes = change.topology.platform.volumes_of(node)
        if node.selected_disk or not volumes:
            continue
        if not (final := change.render(node)):
            continue
        before = {volume.id: volume.selector for volume in volume_settings(old.configuration)}
        after = {volume.id: volume.selector for volume in volume_settings(final.configuration)}
        for name, volume in volumes.items():
            if is_selector_repair(before.get(f"u-{name}"), after.get(f"u-{name}")):
                yield Finding.at(
                    (*change.topology.place_of(node), "volumes", name),
                    NOTHING,
                    f"is now selected by its slot on {node.name}; a ready volume keeps its disk and data, and a failed"
                    f" one is created, which hides the files that pods wrote to {volume.mount_point}",
                    "if `talos-stacks status` reports the volume as failed, copy those files first",
                )


def check_lost_volumes(change: StackChange) -> Iterator[Finding]:
    """Warn when a running node loses a volume that is still in `platform.volumes`, as after a change of `roles`."""
    for name in change.topology.platform.common_volume_names():
        losing = []
        for old, node in change.existing_nodes:
            document = left_out_volumes(change.topology, node).get(name)
            if document is None or not (final := change.render(node)):
                continue
            impacts = find_lost_storage(ConfigPair(old.configuration, final.configuration))
            if any(impact.location == document for impact in impacts):
                losing.append(node.name)
        if losing:
            yield Finding.at(
                ("platform", "volumes", name),
                NOTHING,
                f"is removed from {join_names(losing, limit=3)}; the disk keeps its data, but pods there that use"
                f" /var/mnt/{name} no longer find it",
                "to keep the volume, list the node's role in `roles`, and its disk in `disks`",
            )


def left_out_volumes(topology: Topology, node: Node) -> dict[str, ConfigPath]:
    """Return the config document of each volume in `platform.volumes` that a node does not get, by name."""
    platform = topology.platform
    names = (name for name in platform.common_volume_names() if name not in platform.volumes_of(node))
    return {name: ConfigPath(f"UserVolumeConfig/{name}") for name in names}
