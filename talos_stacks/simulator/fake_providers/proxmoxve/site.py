"""The hosts, datastores and PCI devices that exist in the fake Proxmox VE before any update.

By default, everything that the stack file names exists, and a datastore's name implies its type and content types. A
site description, in the file that LAB_PROXMOX_SITE names, lists them explicitly instead.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.stackfile import StackError, read

DESCRIPTION = "LAB_PROXMOX_SITE"
"""The environment variable with the path of the site description."""
_LOCAL_DATASTORES = frozenset({"local", "local-lvm", "local-zfs"})
"""The datastores that the Proxmox VE installer creates on each host."""
_NETWORK_TYPES = frozenset({"nfs", "cifs", "smb", "ceph", "cephfs", "rbd", "iscsi", "glusterfs"})
"""The network storage types."""
_BLOCK_TYPES = frozenset({"lvm", "zfs", "rbd", "iscsi"})
"""The block storage types, which hold VM disks but no files."""
_FILES = ("import", "iso", "vztmpl")
_DISKS = "images"


@dataclass(frozen=True)
class Datastore:
    """A datastore's content types, its hosts (None for all), and whether the hosts share its content."""

    content: frozenset[str]
    hosts: frozenset[str] | None
    shared: bool


def storage_scope(node: str, datastore: str) -> str:
    """Return where a datastore's files are visible: on this host, or on all hosts."""
    storage = _datastore(datastore)
    return "all hosts" if storage and storage.shared else node


def check_datastore(node: str, datastore: str, content: str, subject: str) -> None:
    """Raise Proxmox VE's error for a missing host or datastore, or an unsupported content type for ``subject``."""
    hosts, storage = _read_description().get("hosts"), _datastore(datastore)
    reason = ""
    if hosts and node not in hosts:
        reason = f"there is no node '{node}' in this cluster, which has {', '.join(hosts)}"
    elif storage is None:
        reason = f"storage '{datastore}' does not exist"
    elif storage.hosts is not None and node not in storage.hosts:
        reason = f"storage '{datastore}' is not available on node '{node}', but on {', '.join(sorted(storage.hosts))}"
    elif content not in storage.content:
        reason = f"storage '{datastore}' does not take '{content}', but {', '.join(sorted(storage.content))}"
    if reason:
        raise ProviderError(f"received an HTTP 500 response - Reason: {subject}: {reason}")


def check_disk(node: str, datastore: str, subject: str) -> None:
    """Raise Proxmox VE's error if a datastore cannot hold a VM disk on this host."""
    check_datastore(node, datastore, _DISKS, subject)


def pci_device_counts(mapping: str) -> Mapping[str, int] | None:
    """Return a PCI mapping's device count by host, or None if the site description does not list mappings."""
    mappings = _read_description().get("pciMappings")
    return None if mappings is None else (mappings.get(mapping) or {})


def _datastore(name: str) -> Datastore | None:
    """Return a datastore, or None if the site description lists datastores but not this one."""
    described = _read_description().get("datastores")
    if described is not None:
        if name not in described:
            return None
        entry = described[name]
        hosts = entry.get("hosts")
        return Datastore(frozenset(entry["content"]), frozenset(hosts) if hosts else None, bool(entry.get("shared")))
    words = set(re.split(r"[^a-z]+", name.lower()))
    content = {*_FILES, _DISKS}
    if words & _BLOCK_TYPES:
        content = {_DISKS}
    elif name == "local" or "cephfs" in words:
        content = {*_FILES}
    shared = name not in _LOCAL_DATASTORES and bool(words & _NETWORK_TYPES or name in _declared_shared())
    return Datastore(frozenset(content), None, shared)


def _read_description() -> Mapping[str, Any]:
    path = os.environ.get(DESCRIPTION)
    if not path:
        return {}
    try:
        description = yaml.safe_load(Path(path).read_text())
    except (OSError, yaml.YAMLError):
        description = None
    if not isinstance(description, dict):
        raise ProviderError(
            f"{DESCRIPTION} is {path!r}, which is not a readable site description; see docs/reference/lab.md"
        )
    return description


def _declared_shared() -> frozenset[str]:
    """Return the datastores that the lab's stack file declares as shared."""
    home, stack = os.environ.get("LAB_HOME"), os.environ.get("LAB_STACK")
    if not home or not stack:
        return frozenset()
    try:
        platform = read(stack, Path(home) / stack / "project").cluster.get("platform")
    except StackError:
        return frozenset()
    shared = platform.get("sharedDatastores") if isinstance(platform, dict) else None
    return frozenset(map(str, shared)) if isinstance(shared, list) else frozenset()
