"""Check the files that patches write to a node, and the files that control plane components refer to."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.components import COMPONENTS
from talos_stacks.machineconfig.contracts.parts import part_of
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN, Path, format_config_path, leaves
from talos_stacks.machinery.arguments import MANAGED_ARGUMENTS
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import parse_entries

_FILES = ("machine", "files")
_ALLOWED_OUTSIDE_VAR = ("/etc/cri/conf.d/20-customization.part", "/etc/kubernetes/manifests")
"""Paths outside /var that Talos handles specially or can create."""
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
        """The entries of machine.files, by file path."""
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
    """Reject a new file outside /var, because the rest of the file system is read-only and the node does not boot."""
    for _, path, file in final.all_at(*_FILES, "*"):
        host_path = posixpath.normpath(file.get("path", ""))
        is_writable = host_path.startswith(("/var/", *_ALLOWED_OUTSIDE_VAR))
        if file.get("op") == "create" and not is_writable:
            message = f"creates {host_path} outside /var, so the node will not boot"
            yield final.finding(message, "use a path under /var", path=(*path, "path"), value=host_path)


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
            yield final.finding(
                message, f"add it to {format_config_path(MAIN, _FILES)}", title=reference.title, path=reference.path
            )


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
    """Yield the files that arguments refer to, and the kubeconfigs of webhooks."""
    for component in COMPONENTS:
        section = ("cluster", component, "extraArgs")
        for argument, value in (final.find(*section) or {}).items():
            for item in value if isinstance(value, list) else [value]:
                if _FILE_ARGUMENT.search(argument) and argument not in MANAGED_ARGUMENTS[component]:  # see own-argument
                    yield from _if_needs_mount(
                        _FileReference(component, str(item), *final.locate((*section, argument)))
                    )
    for root in _WEBHOOKS:
        for title, path, settings in final.all_at(*root):
            for below, value in leaves(settings):
                if below[-1:] == ("kubeConfigFile",):
                    yield from _if_needs_mount(_FileReference("apiServer", str(value), title, (*path, *below)))


def _if_needs_mount(reference: _FileReference) -> Iterator[_FileReference]:
    """Yield the reference if it is an absolute path that the pod does not mount by default."""
    if reference.name.startswith("/") and not reference.name.startswith(_DEFAULT_MOUNTS):
        yield reference
