"""Check the files that patches write to a node, and the paths that components and static pods read or mount."""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.components import COMPONENTS
from talos_stacks.machineconfig.contracts.defaults import part_of
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN, Path, format_config_path, leaves
from talos_stacks.machineconfig.user_files import can_create, find_missing_files
from talos_stacks.machineconfig.version_changes.conditions import MOUNTED_KINDS
from talos_stacks.machinery.arguments import MANAGED_ARGUMENTS
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import parse_entries

_FILES = ("machine", "files")
_FILE_ARGUMENT = re.compile(r"(?:^|-)(?:config|file|kubeconfig)$|(?:ca|cert|key)file$")
_DEFAULT_MOUNTS = ("/etc/ssl", "/system", "/usr", "/var/log/audit/kube")
"""Paths that a component can see without an extra volume."""
_WEBHOOKS = (
    ("cluster", "apiServer", "admissionControl", "*", "configuration"),
    ("cluster", "apiServer", "authorizationConfig", "*", "webhook"),
)
_WORLD_READABLE = 0o004
_SET_BY_TALOS = "anonymous-auth"
_CONFLICTING_ARGUMENTS = {
    "anonymous": (_SET_BY_TALOS, "remove it: Talos disables anonymous access"),
    "jwt": ("oidc-issuer-url", "configure all issuers in the file, and remove apiServer.oidc from the stack file"),
}
"""AuthenticationConfiguration fields, each with the argument that it conflicts with and the hint."""
_NOT_MOUNTED = ("RawVolumeConfig", "SwapVolumeConfig")
_MOUNT_ROOT = "/var/mnt"
_TALOS_PATHS = (
    *("/dev", "/etc/cni", "/etc/kubernetes", "/etc/os-release", "/lib/modules", "/opt/cni/bin", "/proc", "/run"),
    *("/sys", "/var/lib/cni", "/var/lib/containerd", "/var/lib/etcd", "/var/lib/kubelet", "/var/log", "/var/run"),
)
"""Paths that Talos mounts into the kubelet, or manages itself."""
_ROOT_DIRECTORIES = (
    *("/bin", "/dev", "/etc", "/lib", "/opt", "/proc", "/run"),
    *("/sbin", "/sys", "/system", "/tmp", "/usr", "/var"),  # noqa: S108 - nothing is written there
)
"""The directories in a node's root file system. It is read-only, so no others can be created."""


@dataclass(frozen=True)
class _FileReference:
    """A file that a component refers to, and the location of the reference."""

    component: str
    name: str
    title: str
    path: Path


@dataclass(frozen=True)
class _NodeFiles:
    """The files and mounts in a node's config."""

    final: FinalConfig

    @cached_property
    def files(self) -> Mapping[str, tuple[Path, Any]]:
        return {
            posixpath.normpath(file.get("path", "")): (path, file) for _, path, file in self.final.all_at(*_FILES, "*")
        }

    def host_path(self, reference: _FileReference) -> str:
        """Return the host path of a file in a component's pod, or "" if it is not mounted."""
        volumes = self.final.find("cluster", reference.component, "extraVolumes") or ()
        mounts = {volume.get("mountPath", "").rstrip("/"): volume.get("hostPath", "") for volume in volumes if volume}
        above = [mount for mount in mounts if f"{reference.name}/".startswith(f"{mount}/")]
        mount = max(above, key=len, default=None)
        return "" if mount is None else posixpath.normpath(mounts[mount] + reference.name.removeprefix(mount))


def check_file_locations(final: FinalConfig) -> Iterator[Finding]:
    """Reject a new file outside /var, or a change of a file that Talos lacks, because the node does not boot."""
    for _, path, file in final.all_at(*_FILES, "*"):
        host_path = posixpath.normpath(file.get("path", ""))
        if file.get("op") == "create" and not can_create(host_path):
            message = f"creates {host_path} outside /var, so the node will not boot"
            yield final.finding(message, "use a path under /var", path=(*path, "path"), value=host_path)
    for index, host_path in find_missing_files(final.configuration):
        message = f"changes {host_path}, which Talos {final.talos.contract} does not have, so the node will not boot"
        hint = "use `op: create`" if can_create(host_path) else "remove this entry"
        hint += "; in a running cluster, deploy that before you upgrade Talos"
        yield final.finding(message, hint, path=(*_FILES, index, "op"), value=host_path)


def check_file_access(final: FinalConfig) -> Iterator[Finding]:
    """Reject a file that a control plane component refers to but cannot see or read, because it does not start."""
    node_files = _NodeFiles(final)
    for reference in _file_references(final):
        component, host_path = COMPONENTS[reference.component], node_files.host_path(reference)
        path, file = node_files.files.get(host_path, ((), None))
        if not host_path:
            message = f"{component} cannot see {reference.name}, which is not mounted in its pod"
            yield final.finding(message, _mount_hint(final, reference), title=reference.title, path=reference.path)
        elif file is not None and not file.get("permissions", 0) & _WORLD_READABLE:
            message = f"{component} does not run as root and cannot read {host_path}"
            yield final.finding(message, "set permissions: 0o444", path=(*path, "permissions"))


def check_missing_files(final: FinalConfig) -> Iterator[Finding]:
    """Reject a file that a control plane component needs in order to start, and that no patch writes."""
    node_files = _NodeFiles(final)
    for reference in _file_references(final):
        host_path = node_files.host_path(reference)
        if host_path and host_path not in node_files.files:
            message = (
                f"{COMPONENTS[reference.component]} will not start until {host_path} exists, and no patch writes it"
            )
            hint = f"add it to {format_config_path(MAIN, _FILES)}"
            yield final.finding(message, hint, title=reference.title, path=reference.path)


def check_authentication_config(final: FinalConfig) -> Iterator[Finding]:
    """Reject an authentication-config file that overlaps with an API server argument, which the API server forbids."""
    node_files, arguments = _NodeFiles(final), final.find("cluster", "apiServer", "extraArgs") or {}
    for reference in _file_references(final) if "authentication-config" in arguments else ():
        path, file = node_files.files.get(node_files.host_path(reference), ((), {}))
        for field, (argument, hint) in _CONFLICTING_ARGUMENTS.items():
            is_set = argument in arguments or argument == _SET_BY_TALOS
            if reference.path[-1] == "authentication-config" and is_set and _has_key(file.get("content", ""), field):
                message = f"the API server will not start: {field} in this file conflicts with the argument {argument}"
                yield final.finding(message, hint, path=(*path, "content"))


def _has_key(text: str, key: str) -> bool:
    """Return whether a file in YAML or JSON has a top-level key."""
    try:
        return any(root.get(key) for root in parse_entries(text))
    except ConfigError:  # file-syntax reports this
        return False


def component_files(final: FinalConfig) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yield the host path of each file that a control plane component reads, with the component and the argument."""
    node_files = _NodeFiles(final)
    for reference in _file_references(final):
        yield node_files.host_path(reference), (COMPONENTS[reference.component], str(reference.path[-1]))


def _mount_hint(final: FinalConfig, reference: _FileReference) -> str:
    if part_of(("cluster", reference.component)) in final.topology.versions.documents:
        return "remove it: contract v1.14 and later do not support extra volumes"
    return f"mount it with cluster.{reference.component}.extraVolumes"


def _file_references(final: FinalConfig) -> Iterator[_FileReference]:
    for reference in _all_references(final):
        if reference.name.startswith("/") and not reference.name.startswith(_DEFAULT_MOUNTS):
            yield reference


def _is_rejected(final: FinalConfig, title: str, path: Path) -> bool:
    """Return whether Talos rejects a value in a document. From 1.15, its error says where a kubeconfig belongs."""
    return any(problem.document == title and is_within(path, problem.path) for problem in final.validated[0])


def _all_references(final: FinalConfig) -> Iterator[_FileReference]:
    """Yield the files that arguments refer to, and the kubeconfigs of webhooks."""
    for component in COMPONENTS:
        section = ("cluster", component, "extraArgs")
        for argument, value in (final.find(*section) or {}).items():
            for item in value if isinstance(value, list) else [value]:
                if _FILE_ARGUMENT.search(argument) and argument not in MANAGED_ARGUMENTS[component]:  # see own-argument
                    yield _FileReference(component, str(item), *final.locate((*section, argument)))
    for root in _WEBHOOKS:
        for title, path, settings in final.all_at(*root):
            for below, value in leaves(settings):
                if below[-1:] == ("kubeConfigFile",) and not _is_rejected(final, title, (*path, *below)):
                    yield _FileReference("apiServer", str(value), title, (*path, *below))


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
        return self._titles(MOUNTED_KINDS)

    @cached_property
    def raw(self) -> Mapping[str, str]:
        return self._titles(_NOT_MOUNTED)

    @cached_property
    def partitions(self) -> tuple[str, ...]:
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
    for title, path, mount_point in final.all_at("machine", "disks", "*", "partitions", "*", "mountpoint"):
        for name in volumes.mounted:
            if mount_point and _is_under(f"{_MOUNT_ROOT}/{name}", posixpath.normpath(mount_point)):
                message = f"mounts a partition at {mount_point}, which hides volume {name} ({volumes.source_of(name)})"
                yield final.finding(message, "use another mount point", title=title, path=path)


def _source_problems(volumes: _Volumes, mount: _Mount) -> Iterator[tuple[str, str, str]]:
    """Yield the key, message and hint for a mount whose source is not what it appears to be."""
    source, key = mount.source, mount.keys[0]
    if source != "/" and not _is_under(source, *_ROOT_DIRECTORIES):
        name = next((segment for segment in source.split("/") if segment in volumes.mounted), "")
        message = f"mounts {source}, which cannot exist because the root file system is read-only"
        hint = f"use {key}: {_MOUNT_ROOT}/{name}" if name else "use a path under /var, or a volume under /var/mnt"
        yield key, message, hint
        return
    if _is_under(source, *volumes.partitions, *_TALOS_PATHS) or not _is_under(source, "/var"):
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
        *((("cluster", part, "extraVolumes"), ("hostPath", "mountPath")) for part in COMPONENTS),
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


def _is_under(path: str, *directories: str) -> bool:
    return any(path == directory or path.startswith(f"{directory.rstrip('/')}/") for directory in directories)
