"""Rules for the disks of running nodes: their encryption, a disk for /var, and user volumes."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from talos_stacks.findings import NOTHING, Finding, format_path, join_names, merge_by_node
from talos_stacks.machineconfig.checks.waivers import BREAKING_CHANGE
from talos_stacks.machineconfig.disk_settings import (
    VolumeSettings,
    ephemeral_selector,
    is_selector_repair,
    selected_slot,
    volume_settings,
)
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machineconfig.paths import values_by_title
from talos_stacks.machineconfig.restored_values import RestoredValues, find_restored_values
from talos_stacks.topology import Node
from talos_stacks.topology.disks import SlottedDisk

from ..runtime.messages import ERASURE_MANUAL, removal_suffix
from .change import StackChange

_MANUAL = "docs/how-to/secrets.md#encrypt-disks"


def check_disk_keys(change: StackChange) -> Iterator[Finding]:
    """Reject encryption settings that do not match a node's existing partitions.

    Talos encrypts a partition when it creates it, and does not mount one that does not match the config.
    """
    if change.topology.rollout.apply_mode == "staged":  # The user wipes the volume before the reboot.
        return
    for old, node in change.existing_nodes:
        changed = changed_bootstrap_fields(old.text, change.render_text(node))
        if paths := [str(field.location) for field in changed if field.locks_out]:
            yield Finding.at(
                (*change.topology.place_of(node), "diskEncryption"),
                NOTHING,
                f"does not match how the disks of {node.name} were created ({', '.join(paths)}): the node could not"
                " open them after its next boot",
                "restore the previous settings, or keep one of the old keys for one update; to recreate the disks,"
                " change the settings of one node at a time, retire that node and add it again, which loses their data"
                f" ({_MANUAL}){removal_suffix(change.topology, node.name)}",
            )


def check_ephemeral_disk(change: StackChange, rejoining: Collection[str]) -> Iterator[Finding]:
    """Reject a disk that /var is not on, unless the node gets a new machine. Talos finds EPHEMERAL by its label."""
    installed = (change.state.configured & change.state.joined) - set(rejoining)
    for old, node in change.existing_nodes:
        disk = change.topology.platform.ephemeral_of(node)
        if not isinstance(disk, SlottedDisk) or node.name not in installed or node.hold:
            continue
        selector = ephemeral_selector(old.configuration)
        slot = selected_slot(selector)
        if selector == "system_disk":
            current, undo = "its system disk", "remove the key"
        elif slot not in (None, disk.slot):
            current, undo = f"the disk in slot {slot}", f"set its slot back to {slot}"
        else:
            continue
        message = f"cannot apply to {node.name}: its /var is on {current}, and Talos does not move it"
        hint = (
            f"{undo}, or set it for one node at a time and run `talos-stacks replace {node.name}`, which erases all"
            f" disks of that node (docs/how-to/nodes.md#replace-a-machine){removal_suffix(change.topology, node.name)}"
        )
        yield Finding.at((*change.topology.place_of(node), "ephemeral"), NOTHING, message, hint)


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


def check_restored_values(change: StackChange) -> Iterator[Finding]:
    """Warn that a node's config gains a selector or a size that Talos's earlier merge lost. Its volumes stay."""
    findings = []
    for old, node in change.existing_nodes:
        if final := None if node.hold else change.render(node):
            restored = find_restored_values(final, values_by_title(old.configuration))
            findings += [_restored_finding(final, values) for values in restored]
    return iter(merge_by_node(findings))


def _restored_finding(final: FinalConfig, values: RestoredValues) -> Finding:
    keys = join_names([format_path(path) for path in values.deployed])
    message = (
        f"{values.title} gets {keys} from the patches, because Talos has corrected a merge that used to lose such"
        " values; nothing is erased or moved, and an existing volume stays on its disk with its data"
    )
    hint = (
        "a volume that is created again, as by `replace` or `etcd restore`, follows the new config; to keep the"
        f" deployed config instead, also set `{values.keeping_values}` in that document of {values.last_file}"
    )
    return final.finding(message, hint, title=values.title, path=next(iter(values.deployed)))


def check_lost_volumes(change: StackChange) -> Iterator[Finding]:
    """Reject unmounting a volume of the stack file that is not retired. `GuardedData` finds a VM's missing entries."""
    for old, node in change.existing_nodes:
        final = None if node.hold else change.render(node)
        if final is None:
            continue
        kept = {volume.id for volume in volume_settings(final.configuration)}
        for volume in volume_settings(old.configuration):
            is_lost = volume.id.startswith("u-") and volume.id not in kept
            if is_lost and (finding := _lost_volume_finding(change, node, volume)):
                yield replace(finding, location=replace(finding.location, nodes=(node.name,)), check=BREAKING_CHANGE)


def _lost_volume_finding(change: StackChange, node: Node, volume: VolumeSettings) -> Finding | None:
    platform, name = change.topology.platform, volume.id.removeprefix("u-")
    entry = platform.declared_volumes(node).get(name)
    owner = change.topology.place_of(node) if change.platform.creates_machines else ("platform",)
    consequence = f"so pods on {node.name} would no longer find their data in /var/mnt/{name}"
    if entry and not entry.retire:
        hint = (
            "undo that change; to remove the volume, set `retire: true` in its entry; to keep the entry, waive this"
            f" for one update ({ERASURE_MANUAL})"
        )
        return Finding.at((*owner, "volumes", name), NOTHING, f"would be unmounted, {consequence}", hint)
    if entry or change.platform.creates_machines or not _fills_data_disk(volume):
        return None
    hint = (
        "restore the entry; to remove the volume, set `retire: true` there; if a patch has declared it, waive this for"
        f" one update ({ERASURE_MANUAL})"
    )
    return Finding.at((*owner, "volumes", name), NOTHING, f"is missing, {consequence}", hint)


def _fills_data_disk(volume: VolumeSettings) -> bool:
    """Return whether a volume is like those of `platform.volumes`. A config does not say where a volume came from."""
    return volume.is_partition and volume.grows and not volume.size_limit and not volume.is_on_system_disk
