"""Check the bind mounts of the kubelet and of static pods against the node's volumes."""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import Path

_MOUNTED = ("UserVolumeConfig", "ExistingVolumeConfig", "ExternalVolumeConfig")
_NOT_MOUNTED = ("RawVolumeConfig", "SwapVolumeConfig")
_MOUNT_ROOT = "/var/mnt"
_TALOS_PATHS = (
    *(
        "/dev",
        "/etc/cni",
        "/etc/kubernetes",
        "/etc/os-release",
        "/lib/modules",
        "/opt/cni/bin",
        "/proc",
        "/run",
        "/sys",
    ),
    *("/var/lib/cni", "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet", "/var/log", "/var/run"),
)
"""Paths that Talos mounts into the kubelet, or manages itself."""
_ROOT_DIRECTORIES = (
    *("/bin", "/dev", "/etc", "/lib", "/opt", "/proc", "/run"),
    *("/sbin", "/sys", "/system", "/tmp", "/usr", "/var"),  # noqa: S108 - nothing is written there
)
"""The directories in a node's root file system. It is read-only, so no others can be created."""


@dataclass(frozen=True)
class _Mount:
    """A bind mount, and its location in the config. ``keys`` names its source and destination fields."""

    source: str
    destination: str
    title: str
    path: Path
    keys: tuple[str, str]


@dataclass(frozen=True)
class _Volumes:
    """A node's volumes, as maps from volume name to document title."""

    final: FinalConfig

    @cached_property
    def mounted(self) -> Mapping[str, str]:
        """The volumes that have a mount point."""
        return self._titles(_MOUNTED)

    @cached_property
    def raw(self) -> Mapping[str, str]:
        """The volumes that are not mounted."""
        return self._titles(_NOT_MOUNTED)

    @cached_property
    def partitions(self) -> tuple[str, ...]:
        """The mount points of the partitions in machine.disks."""
        entries = self.final.all_at("machine", "disks", "*", "partitions", "*", "mountpoint")
        return tuple(posixpath.normpath(mount_point) for _, _, mount_point in entries if mount_point)

    def _titles(self, kinds: tuple[str, ...]) -> Mapping[str, str]:
        return {document.name: document.title for kind in kinds for document in self.final.configuration.of_kind(kind)}

    def source_of(self, name: str) -> str:
        return self.final.source_of(("name",), {**self.mounted, **self.raw}[name])


def check_mounts(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a bind mount misses the volume that it appears to target, or hides a volume or a Talos path."""
    volumes, earlier = _Volumes(final), list[_Mount]()
    yield from _partition_findings(final, volumes)
    for mount in _mounts(final):
        for key, message, hint in (
            *_source_problems(volumes, mount),
            *_destination_problems(volumes, mount),
            *_shadowed_mounts(final, mount, earlier),
        ):
            value = mount.source if key == mount.keys[0] else mount.destination
            yield final.finding(message, hint, title=mount.title, path=(*mount.path, key), value=value)
        earlier.append(mount)


def _partition_findings(final: FinalConfig, volumes: _Volumes) -> Iterator[Finding]:
    """Report a machine.disks partition that is mounted over a volume."""
    for title, path, mount_point in final.all_at("machine", "disks", "*", "partitions", "*", "mountpoint"):
        for name in volumes.mounted:
            if mount_point and _is_under(f"{_MOUNT_ROOT}/{name}", posixpath.normpath(mount_point)):
                message = f"mounts a partition at {mount_point}, which hides volume {name} ({volumes.source_of(name)})"
                yield final.finding(message, "use another mount point", title=title, path=path)


def _source_problems(volumes: _Volumes, mount: _Mount) -> Iterator[tuple[str, str, str]]:
    """Yield the key, message and hint for a mount whose source is not what it appears to be."""
    source, key = mount.source, mount.keys[0]
    if source != "/" and not any(_is_under(source, directory) for directory in _ROOT_DIRECTORIES):
        name = next((segment for segment in source.split("/") if segment in volumes.mounted), "")
        message = f"mounts {source}, which cannot exist because the root file system is read-only"
        hint = f"use {key}: {_MOUNT_ROOT}/{name}" if name else "use a path under /var, or a volume under /var/mnt"
        yield key, message, hint
        return
    if any(_is_under(source, directory) for directory in (*volumes.partitions, *_TALOS_PATHS)) or not _is_under(
        source, "/var"
    ):
        return
    names = source.removeprefix("/var/").split("/")
    name = names[1] if _is_under(source, _MOUNT_ROOT) and len(names) > 1 else ""
    volume = next((segment for segment in names if segment in volumes.mounted or segment in volumes.raw), "")
    if name and name in volumes.mounted:
        return
    if volume in volumes.raw:
        message = f"mounts {source}, but volume {volume} ({volumes.source_of(volume)}) has no file system"
        yield key, message, f"make {volume} a UserVolumeConfig, or remove the mount"
    elif volume:
        actual = f"{_MOUNT_ROOT}/{volume}"
        message = (
            f"mounts {source} from the system disk, but volume {volume} ({volumes.source_of(volume)}) is at {actual}"
        )
        yield key, message, f"use {key}: {actual}"
    elif name:
        message = f"mounts {source} from the system disk, because the node has no volume {name}"
        yield key, message, f"add a UserVolumeConfig named {name}, or use a path outside {_MOUNT_ROOT}"


def _destination_problems(volumes: _Volumes, mount: _Mount) -> Iterator[tuple[str, str, str]]:
    """Yield the key, message and hint for each volume or Talos path that a mount hides."""
    if mount.source == mount.destination:
        return
    key, hint = mount.keys[1], "use another mount point"
    for name in volumes.mounted:
        if _is_under(f"{_MOUNT_ROOT}/{name}", mount.destination):
            yield key, f"hides volume {name} ({volumes.source_of(name)}) behind {mount.source}", hint
    for directory in _TALOS_PATHS:
        if _is_under(directory, mount.destination):
            yield key, f"hides {directory}, which Talos needs, behind {mount.source}", hint
            return


def _shadowed_mounts(final: FinalConfig, mount: _Mount, earlier: Sequence[_Mount]) -> Iterator[tuple[str, str, str]]:
    """Report the earlier mounts in the same list that this mount covers. Mounts are created in order."""
    for other in earlier:
        inside = _is_under(other.destination, mount.destination) and other.destination != mount.destination
        if other.path[:-1] == mount.path[:-1] and inside and other.source != other.destination:
            other_source = final.source_of((*other.path, other.keys[1]), other.title)
            message = f"hides the earlier mount at {other.destination} ({other_source})"
            yield mount.keys[1], message, "move the outer mount to an earlier patch than the inner one"


def _mounts(final: FinalConfig) -> Iterator[_Mount]:
    mount_lists = (
        (("machine", "kubelet", "extraMounts"), ("source", "destination")),
        *(
            (("cluster", part, "extraVolumes"), ("hostPath", "mountPath"))
            for part in ("apiServer", "controllerManager", "scheduler")
        ),
    )
    for path, keys in mount_lists:
        for title, entry_path, entry in final.all_at(*path, "*"):
            source, destination = (str(entry.get(key, "")) for key in keys)
            if source.startswith("/") and entry.get("type", "bind") in ("bind", ""):
                yield _Mount(posixpath.normpath(source), posixpath.normpath(destination), title, entry_path, keys)
    # For a static pod's hostPath volumes only the source matters: a mount inside the pod hides nothing from others.
    volumes = ("spec", "volumes", "*", "hostPath", "path")
    for title, entry_path, host_path in final.all_at("machine", "pods", "*", *volumes):
        if str(host_path).startswith("/"):
            source = posixpath.normpath(str(host_path))
            yield _Mount(source, source, title, entry_path[:-1], ("path", "path"))


def _is_under(path: str, directory: str) -> bool:
    return path == directory or path.startswith(f"{directory.rstrip('/')}/")
