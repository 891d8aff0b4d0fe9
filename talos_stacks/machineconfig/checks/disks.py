"""Check that volumes select the intended disks, and that whole-disk volumes select unused ones."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.selectors import (
    SYSTEM_DISK,
    Disk,
    evaluate_selector,
    is_unique_selector,
    mentions,
    required_attributes,
    surely_matches,
)
from talos_stacks.machineconfig.disk_settings import EPHEMERAL_LIMIT_HINT
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.topology import Disk as DeclaredDisk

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
        """The volumes that have a disk selector."""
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
        disks = (*self.others, {**_WRITABLE, **required_attributes(volume.match), SYSTEM_DISK: False})
        for other in self.volumes:
            same = other.match.split() == volume.match.split()
            if (not other.whole or other in before) and (
                same or any(surely_matches(volume.match, disk) and surely_matches(other.match, disk) for disk in disks)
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
    """Yield a message and a hint for each definite error in a volume's disk selector."""
    if volume.whole and mentions(volume.match, SYSTEM_DISK):
        yield f"the selector of {volume.name} uses {SYSTEM_DISK}, which is unavailable for whole-disk volumes", _HINT
    elif all(evaluate_selector(volume.match, {**_WRITABLE, SYSTEM_DISK: system}) is False for system in (True, False)):
        yield f"the selector of {volume.name} matches no writable disk", _HINT
    elif volume.whole and surely_matches(volume.match, node.system):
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
