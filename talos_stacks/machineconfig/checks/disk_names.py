"""Apply the stack file's rules for naming a disk to the disks that patches name."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.values import get

_DEVICES = ("machine", "disks", "*", "device")
_DEVICE_NAME = r"/dev/[\w*?-]+"
"""A name that the kernel assigns in the order in which it finds the disks."""
_BY_NAME = re.compile(
    rf"""dev_path\s*==\s*["']({_DEVICE_NAME})["']|["']({_DEVICE_NAME})["']\s*(?:==|,)\s*\w+\.dev_path"""
)
_BY_WWID = re.compile(r"""disk\.wwid\s*==\s*["']([^"']+)["']""")
_WWID_LINK = re.compile(r"/dev/disk/by-id/(wwn-.+)")
_UNSTABLE = "may refer to a different disk after a reboot"


def check_disk_names(final: FinalConfig) -> Iterator[Finding]:
    """Reject a disk in machine.disks that is used, or named like /dev/sdb, and warn about such a name in a selector.

    Talos resolves machine.disks at every boot, and mounts the partitions of whichever disk has that name then.
    """
    for title, path, device in final.all_at(*_DEVICES):
        if re.fullmatch(_DEVICE_NAME, str(device)):
            hint = "use that disk's link in /dev/disk/by-id, from `talosctl get disks -o yaml`; the data stays"
            yield final.finding(f"{device} {_UNSTABLE}", hint, title=title, path=path, value=device)
        for volume, _, match in _selectors(final):
            if f'"{device}"' in match:
                message = f"{device} is also the disk of {volume}, but machine.disks takes a whole disk"
                yield final.finding(message, "use another disk", title=title, path=path, value=device)
    for title, path, match in _selectors(final):
        is_whole_disk = get(final.documents[title], "volumeType") == "disk"  # whole-disk-guess reports it
        if not is_whole_disk and (found := _BY_NAME.search(match)):
            message = f"the selector of {title} names {found[1] or found[2]}, which {_UNSTABLE}"
            hint = "match by wwid or serial, as shown by talosctl get disks; an existing partition stays where it is"
            yield replace(final.finding(message, hint, title=title, path=path), is_guess=True)


def check_shared_disks(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject a disk with the same WWID on two nodes: one lacks it, or they overwrite each other's data."""
    yield from _check_declared_disks(finals)
    owners: dict[str, FinalConfig] = {}
    for final in finals:
        declared = {disk.wwid for disk in final.node.other_disks}
        for title, path, wwid in _wwids(final):
            other = owners.setdefault(wwid, final)
            if other is not final and wwid not in declared:
                message = f"{wwid} is also the WWID of a disk on {other.node.name}"
                hint = "give each node its own, with a patch in node/ or with a value in the node's data"
                finding = final.finding(message, hint, title=title, path=path, value=wwid)
                if not final.is_about_placeholder(finding):
                    yield finding


def _check_declared_disks(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Compare the disks in the stack file. One that no config uses yet does no harm."""
    owners: dict[str, FinalConfig] = {}
    for final in finals:
        node = final.node
        for path, disk in node.declared_disks.items():
            if disk.wwid and (other := owners.setdefault(disk.wwid, final)) is not final:
                message = f"is also the WWID of a disk on {other.node.name}"
                hint = f"use the WWID that talosctl get disks shows for {node.name}"
                finding = Finding.at((*final.topology.place_of(node), *path), disk.wwid, message, hint)
                is_used = disk.wwid in final.text and disk.wwid in other.text
                yield replace(finding, location=replace(finding.location, nodes=(node.name,)), is_guess=not is_used)


def _wwids(final: FinalConfig) -> Iterator[tuple[str, Path, str]]:
    for title, path, device in final.all_at(*_DEVICES):
        if link := _WWID_LINK.fullmatch(str(device)):
            yield title, path, link[1]
    for title, path, match in _selectors(final):
        wwids = _BY_WWID.findall(match)
        if len(wwids) == 1:  # alternatives may list the disks of all nodes
            yield title, path, wwids[0]


def _selectors(final: FinalConfig) -> Iterator[tuple[str, Path, str]]:
    """Yield the CEL expressions that select the disks of volumes. The stack file alone selects the install disk."""
    kinds = {document.kind for document in final.configuration.documents} - {"UnattendedInstallConfig"}
    for title, path, match in final.all_at("provisioning", "*", "match", kinds=kinds):
        yield title, path, str(match)
