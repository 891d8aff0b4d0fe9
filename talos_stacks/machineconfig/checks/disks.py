"""Check how a machine config selects disks: by which attributes, and whether it gets the intended ones."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from talos_stacks.core.trees import children, once_per_object
from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.disk_settings import EPHEMERAL_LIMIT_HINT
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.cel.evaluate import evaluate
from talos_stacks.machinery.cel.parser import CelError, Expr, parse_selector, tokenize
from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.machinery.releases.talos_features import has_system_disk_in_volume_selectors
from talos_stacks.machinery.values import get
from talos_stacks.topology import Disk as DeclaredDisk

SYSTEM_DISK = "system_disk"
_IDENTIFYING = ("serial", "wwid", "uuid", "bus_path")
_NO_DISK = "\0"
"""A serial number that no disk has."""
_INEXACT = re.compile(r"\b(glob|matches|size)\s*\(")
"""Tests that any number of disks may pass."""
Disk = Mapping[str, Any]
"""Disk attributes by name, including ``system_disk``. ``symlinks`` holds the known links, and there may be more."""
_KINDS = ("UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig", "VolumeConfig")
_MATCH = ("provisioning", "diskSelector", "match")
_HINT = "match by wwid or serial, as shown by talosctl get disks"
_GIB = 1024**3
_WRITABLE: Disk = {"readonly": False, "cdrom": False}
_TYPE_ATTRIBUTES: dict[str | None, Disk] = {
    "hdd": {"rotational": True},
    "ssd": {"rotational": False},
    "nvme": {"transport": "nvme", "rotational": False},
    "sd": {"transport": "mmc"},
}
_DEVICES = ("machine", "disks", "*", "device")
_DEVICE_NAME = r"/dev/[\w*?-]+"
"""A name that the kernel assigns in the order in which it finds the disks."""
_BY_NAME = re.compile(
    rf"""dev_path\s*==\s*["']({_DEVICE_NAME})["']|["']({_DEVICE_NAME})["']\s*(?:==|,)\s*\w+\.dev_path"""
)
_BY_WWID = re.compile(r"""disk\.wwid\s*==\s*["']([^"']+)["']""")
_WWID_LINK = re.compile(r"/dev/disk/by-id/(wwn-.+)")
_UNSTABLE = "may refer to a different disk after a reboot"
_IN_FIELD = re.compile(r"^(.+/)$")
_IN_EXPRESSION = re.compile(r"""\.bus_path\s*==\s*["']([^"']+/)["']""")
_PATTERNS: dict[str | int, re.Pattern[str]] = {"busPath": _IN_FIELD, "match": _IN_EXPRESSION}


def evaluate_selector(expression: str, disk: Disk) -> bool | None:
    """Return whether a disk matches, or None if that is unknown."""
    return evaluate(expression, disk=disk, system_disk=disk.get(SYSTEM_DISK))


def _surely_matches(expression: str, disk: Disk) -> bool:
    """Return whether a disk certainly matches, or is the disk that the expression identifies."""
    value, required = evaluate_selector(expression, disk), _required_attributes(expression)
    is_identified = any(
        required.get(key) is not None and required.get(key) == disk.get(key) for key in (*_IDENTIFYING, "symlinks")
    )
    return bool(value) or (value is None and is_identified)


def is_unique_selector(expression: str) -> bool:
    """Return whether the expression requires a specific serial number, ID, bus path or symlink."""
    exact = _INEXACT.sub("unknown(", expression)
    return evaluate_selector(exact, {**dict.fromkeys(_IDENTIFYING, _NO_DISK), "symlinks": ()}) is False


def mentions(expression: str, name: str) -> bool:
    try:
        return ("name", name) in tokenize(expression)
    except CelError:
        return False


def _required_attributes(expression: str) -> Disk:
    """Return the attributes that an expression compares with a string, which describe its intended disk."""
    attributes: dict[str, Any] = {}
    for node in parse_selector(expression).walk():
        match node:
            case Expr("call", "==", (Expr("field", name, (Expr("name", "disk"),)), Expr("literal", value=str(text)))):
                attributes.setdefault(name, text)
            case Expr("call", "in", (Expr("literal", value=str(text)), Expr("field", "symlinks"))):
                attributes.setdefault("symlinks", (text,))
    return attributes


@dataclass(frozen=True)
class _Volume:
    """A volume and its disk selector."""

    title: str
    match: str
    whole: bool

    @property
    def name(self) -> str:
        return self.title.partition("/")[2]


@dataclass(frozen=True)
class _NodeDisks:
    """A node's volumes and the known attributes of its disks."""

    final: FinalConfig

    @cached_property
    def volumes(self) -> tuple[_Volume, ...]:
        whole = {title for title, _, kind in self.final.all_at("volumeType", kinds=_KINDS) if kind == "disk"}
        selectors = self.final.all_at(*_MATCH, kinds=_KINDS)
        return tuple(_Volume(title, match, title in whole) for title, _, match in selectors if match)

    @cached_property
    def system(self) -> Disk:
        node = self.final.node
        attributes = _attributes(node.selected_disk) if node.selected_disk else {}
        size = {"size": node.system_disk_size * _GIB} if node.system_disk_size else {}
        path = self.final.find("machine", "install", "disk") or ""
        name = {} if attributes or not path.startswith("/dev/") else {"dev_path": path}
        return {**_WRITABLE, **attributes, **name, **size, SYSTEM_DISK: True}

    @cached_property
    def others(self) -> tuple[Disk, ...]:
        return tuple({**_WRITABLE, **_attributes(disk), SYSTEM_DISK: False} for disk in self.final.node.other_disks)

    def conflicts(self, volume: _Volume) -> Iterator[_Volume]:
        """Yield other volumes that are certain to use the same disk.

        A conflict between two whole-disk volumes is reported only for the later one.
        """
        before = self.volumes[: self.volumes.index(volume)]
        disks = (*self.others, {**_WRITABLE, **_required_attributes(volume.match), SYSTEM_DISK: False})
        for other in self.volumes:
            same = other.match.split() == volume.match.split()
            if (not other.whole or other in before) and (
                same
                or any(_surely_matches(volume.match, disk) and _surely_matches(other.match, disk) for disk in disks)
            ):
                yield other


def check_disk_selectors(final: FinalConfig) -> Iterator[Finding]:
    """Reject a disk selector that cannot match, or that selects a disk in use for a whole-disk volume."""
    node = _NodeDisks(final)
    for volume in node.volumes:
        for message, hint in _selector_errors(node, volume):
            yield final.finding(message, hint, title=volume.title, path=_MATCH)
    for title, path, disk in final.all_at("machine", "disks", "*"):
        device = disk.get("device")
        if (
            device
            and disk.get("partitions")
            and device in (node.system.get("dev_path"), *node.system.get("symlinks", ()))
        ):
            message = f"machine.disks lists the system disk {device}, and would mount Talos's own partitions"
            hint = "use another disk, or a UserVolumeConfig, which allocates free space on the system disk"
            yield final.finding(message, hint, title=title, path=(*path, "device"), value=device)


def check_ambiguous_selectors(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a whole-disk volume's selector is not unique, because it may match the system disk or several disks."""
    node = _NodeDisks(final)
    rejected = {problem.document for problem in final.validated[0]}
    for volume in node.volumes:
        if volume.title in rejected:
            continue
        if volume.whole and not is_unique_selector(volume.match) and not any(_selector_errors(node, volume)):
            excludes_system = evaluate_selector(volume.match, node.system) is False
            risk = "which Talos rejects" if excludes_system else "or the system disk"
            message = f"the selector of whole-disk volume {volume.name} may match several disks, {risk}"
            yield final.finding(message, _HINT, title=volume.title, path=_MATCH)


def check_ephemeral_limit(final: FinalConfig) -> Iterator[Finding]:
    """Reject a volume on the system disk if EPHEMERAL has no size limit, because EPHEMERAL fills the disk."""
    for title, _, provisioning in final.all_at("provisioning", kinds=("VolumeConfig",)):
        if title == "VolumeConfig/EPHEMERAL" and provisioning.keys() & {"maxSize", "diskSelector"}:
            return
    for volume in _NodeDisks(final).volumes:
        elsewhere = evaluate_selector(volume.match, {**_WRITABLE, SYSTEM_DISK: False})
        if not volume.title.startswith("VolumeConfig/") and not volume.whole and elsewhere is False:
            message = f"volume {volume.name} is on the system disk, where EPHEMERAL takes all free space"
            hint = EPHEMERAL_LIMIT_HINT
            yield final.finding(message, hint, title=volume.title, path=_MATCH)


def check_system_disk_capacity(final: FinalConfig) -> Iterator[Finding]:
    """Reject volumes that do not fit on a system disk of known size, because the node does not boot."""
    size, required = (final.node.system_disk_size or 0) * _GIB, 0
    for title, _, provisioning in final.all_at("provisioning", kinds=_KINDS) if size else ():
        match, min_size = (provisioning.get("diskSelector") or {}).get("match"), str(provisioning.get("minSize") or "")
        is_on_system_disk = evaluate_selector(match, {**_WRITABLE, SYSTEM_DISK: False}) is False if match else True
        if is_on_system_disk and "%" not in min_size:
            required += absolute_size(min_size)
            if required > size:
                message = f"the volumes need {required // _GIB} GiB, but the system disk has {size // _GIB} GiB"
                path = ("provisioning", "minSize")
                yield final.finding(message, "shrink the volumes or enlarge the disk", title=title, path=path)
                return


def _selector_errors(node: _NodeDisks, volume: _Volume) -> Iterator[tuple[str, str]]:
    knows_system_disk = has_system_disk_in_volume_selectors(node.final.talos)
    if volume.whole and mentions(volume.match, SYSTEM_DISK) and not knows_system_disk:
        yield f"the selector of {volume.name} uses {SYSTEM_DISK}, which is unavailable for whole-disk volumes", _HINT
    elif all(evaluate_selector(volume.match, {**_WRITABLE, SYSTEM_DISK: system}) is False for system in (True, False)):
        yield f"the selector of {volume.name} matches no writable disk", _HINT
    elif volume.whole and _surely_matches(volume.match, node.system):
        yield f"the selector of whole-disk volume {volume.name} matches the system disk", _HINT
    elif volume.whole:
        for other in node.conflicts(volume):
            source = node.final.source_of(_MATCH, other.title)
            message = f"the selector of whole-disk volume {volume.name} matches the disk of {other.name} ({source})"
            yield message, _HINT


def _attributes(disk: DeclaredDisk) -> Disk:
    """Convert a declared disk to selector attributes. Glob patterns are skipped, as they are not real values."""
    keys = ("serial", "wwid", "uuid", "bus_path", "model")
    exact = {key: value for key in keys if (value := getattr(disk, key)) and not set(value) & set("*?[")}
    links = {"symlinks": (disk.path,)} if disk.path else {}
    return {**exact, **links, **_TYPE_ATTRIBUTES.get(disk.type, {})}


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


def check_bus_paths(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a bus path that ends in a slash, because it matches no disk and no link.

    It is not an error, because an installed node runs with such an install disk.
    """
    for document in final.configuration.documents:
        for path, bus_path in _paths_with_slash(document.values):
            message = f"the bus path {bus_path} matches nothing, because Talos reports no trailing slash"
            hint = "remove the slash in the stack file or the patch"
            yield final.finding(message, hint, title=document.title, path=path)


@once_per_object
def _paths_with_slash(values: object) -> Sequence[tuple[Path, str]]:
    """Return the location and text of each bus path in a map or list that ends in a slash."""
    found: list[tuple[Path, str]] = []
    for key, value in children(values):
        if isinstance(value, dict | list):
            found += (((key, *path), bus_path) for path, bus_path in _paths_with_slash(value))
        elif (pattern := _PATTERNS.get(key)) and (match := pattern.search(str(value))):
            found.append(((key,), match[1]))
    return found
