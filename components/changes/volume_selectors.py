"""The rule for volumes whose disk selector an earlier release wrote."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.disk_settings import is_selector_repair, volume_settings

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
