"""What there is in the pretended Proxmox VE before anything runs: hosts, datastores, devices behind PCI mappings.

As bare metal has the disks that the stack file lists, Proxmox VE has the hosts, shares and mappings that it names. The
name of a datastore says of what type it is, and so what it can hold. A description of a real site says all of it.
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
"""The variable that names the description."""
_OF_EVERY_HOST = frozenset({"local", "local-lvm", "local-zfs"})
"""What the installer of Proxmox VE makes on each host."""
_NETWORK = frozenset({"nfs", "cifs", "smb", "ceph", "cephfs", "rbd", "iscsi", "glusterfs"})
"""Types of storage that hosts reach over the network."""
_BLOCKS = frozenset({"lvm", "zfs", "rbd", "iscsi"})
"""Types of storage that have no files, and so hold disks of VMs alone."""
_FILES = ("import", "iso", "vztmpl")
_DISKS = "images"


@dataclass(frozen=True)
class Datastore:
    """What it can hold, on which hosts it is (None: on all), and whether they see the same there."""

    content: frozenset[str]
    hosts: frozenset[str] | None
    shared: bool


def holder(node: str, datastore: str) -> str:
    """Return who has what lies in a datastore: the host, or all of them."""
    found = _datastore(datastore)
    return "all hosts" if found and found.shared else node


def refuse_unfit(node: str, datastore: str, content: str, what: str) -> None:
    """Raise what Proxmox VE answers where a host, or a datastore on it, is not there or does not take ``what``."""
    hosts, found = _described().get("hosts"), _datastore(datastore)
    reason = ""
    if hosts and node not in hosts:
        reason = f"there is no node '{node}' in this cluster, which has {', '.join(hosts)}"
    elif found is None:
        reason = f"storage '{datastore}' does not exist"
    elif found.hosts is not None and node not in found.hosts:
        reason = f"storage '{datastore}' is not available on node '{node}', but on {', '.join(sorted(found.hosts))}"
    elif content not in found.content:
        reason = f"storage '{datastore}' does not take '{content}', but {', '.join(sorted(found.content))}"
    if reason:
        raise ProviderError(f"received an HTTP 500 response - Reason: {what}: {reason}")


def refuse_disk(node: str, datastore: str, what: str) -> None:
    """Raise the same for a disk of a VM."""
    refuse_unfit(node, datastore, _DISKS, what)


def devices(mapping: str) -> Mapping[str, int] | None:
    """Return how many devices a PCI mapping has on which host; None where nothing says it."""
    found = _described().get("pciMappings")
    return None if found is None else (found.get(mapping) or {})


def _datastore(name: str) -> Datastore | None:
    """Return what is known of a datastore; None for one that a description does not have."""
    described = _described().get("datastores")
    if described is not None:
        if name not in described:
            return None
        given = described[name]
        hosts = given.get("hosts")
        return Datastore(frozenset(given["content"]), frozenset(hosts) if hosts else None, bool(given.get("shared")))
    words = set(re.split(r"[^a-z]+", name.lower()))
    content = {*_FILES, _DISKS}
    if words & _BLOCKS:
        content = {_DISKS}
    elif name == "local" or "cephfs" in words:
        content = {*_FILES}
    shared = name not in _OF_EVERY_HOST and bool(words & _NETWORK or name in _named())
    return Datastore(frozenset(content), None, shared)


def _described() -> Mapping[str, Any]:
    path = os.environ.get(DESCRIPTION)
    if not path:
        return {}
    try:
        found = yaml.safe_load(Path(path).read_text())
    except (OSError, yaml.YAMLError):
        found = None
    if not isinstance(found, dict):
        raise ProviderError(f"{DESCRIPTION} is {path!r}, which holds no description of a site: see docs/lab.md")
    return found


def _named() -> frozenset[str]:
    """Return what the stack of this lab calls shared."""
    home, stack = os.environ.get("LAB_HOME"), os.environ.get("LAB_STACK")
    if not home or not stack:
        return frozenset()
    try:
        platform = read(stack, Path(home) / stack / "project").cluster.get("platform")
    except StackError:
        return frozenset()
    named = platform.get("sharedDatastores") if isinstance(platform, dict) else None
    return frozenset(map(str, named)) if isinstance(named, list) else frozenset()
