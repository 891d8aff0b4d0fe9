"""The hosts, datastores, containers and PCI devices that the fake Proxmox VE starts with, and its errors.

By default, everything that the stack file names exists, and a datastore's name implies its type and content types. A
site description, in the file that LAB_PROXMOX_SITE names, lists them explicitly instead.
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.core.trees import values_under
from talos_stacks.simulator.fake_providers.cloud import lab_stack
from talos_stacks.simulator.fake_providers.resource import ProviderError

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


class ApiError(ProviderError):
    """A rejected request, with the provider's message for it. A task that fails has ``reason`` as its exit status."""

    def __init__(
        self, reason: str, status: int = HTTPStatus.INTERNAL_SERVER_ERROR, errors: Mapping[str, str] | None = None
    ) -> None:
        """``errors`` has the problem of each invalid parameter."""
        self.reason, self.status, self.errors = reason, status, dict(errors or {})
        details = "".join(f" ({name}: {problem})" for name, problem in self.errors.items())
        super().__init__(f"received an HTTP {status:d} response - Reason: {reason}{details}")


def invalid_parameter(name: str, problem: str) -> ApiError:
    """Return the error of ``raise_param_exc``."""
    return ApiError("Parameter verification failed.", HTTPStatus.BAD_REQUEST, {name: problem})


def missing_permission(needed: str) -> ApiError:
    """Return the error of ``raise_perm_exc``."""
    return ApiError(f"Permission check failed ({needed})", HTTPStatus.FORBIDDEN)


@dataclass(frozen=True)
class Datastore:
    """A datastore's content types, its hosts (None for all), and whether the hosts share its content."""

    content: frozenset[str]
    hosts: frozenset[str] | None
    shared: bool
    is_disabled: bool = False
    has_volume_chains: bool = False
    """The option ``snapshot-as-volume-chain``."""

    def is_enabled_on(self, host: str) -> bool:
        return not self.is_disabled and (self.hosts is None or host in self.hosts)


def storage_scope(node: str, datastore: str) -> str:
    """Return where a datastore's files are visible: on this host, or on all hosts."""
    storage = find_datastore(datastore)
    return "all hosts" if storage and storage.shared else node


def check_datastore(node: str, datastore: str, content: str, subject: str) -> None:
    """Raise Proxmox VE's error for a missing host or datastore, or an unsupported content type for ``subject``."""
    _check_host(node, subject)
    storage, reason = find_datastore(datastore), ""
    if storage is None:
        reason = f"storage '{datastore}' does not exist"
    elif storage.is_disabled:
        reason = f"storage '{datastore}' is disabled"
    elif storage.hosts is not None and node not in storage.hosts:
        reason = f"storage '{datastore}' is not available on node '{node}', but on {', '.join(sorted(storage.hosts))}"
    elif content not in storage.content:
        reason = f"storage '{datastore}' does not take '{content}', but {', '.join(sorted(storage.content))}"
    if reason:
        raise ProviderError(f"received an HTTP 500 response - Reason: {subject}: {reason}")


def holds_files(datastore: str) -> bool:
    """Return whether a datastore is a file system, and not block storage."""
    storage = find_datastore(datastore)
    return storage is not None and not storage.content.isdisjoint(_FILES)


def check_disk(node: str, datastore: str, subject: str) -> None:
    check_datastore(node, datastore, _DISKS, subject)


def hosts(cluster: Mapping[str, Any]) -> Iterable[str]:
    """Return the hosts. By default, they are those that the cluster names."""
    return _read_description().get("hosts") or sorted(set(_values_of("host", cluster)))


def pci_device_counts(mapping: str) -> Mapping[str, int] | None:
    """Return a PCI mapping's device count by host, or None if the site description does not list mappings."""
    mappings = _read_description().get("pciMappings")
    return None if mappings is None else (mappings.get(mapping) or {})


def pci_mappings(cluster: Mapping[str, Any]) -> Mapping[str, Iterable[str]]:
    """Return the hosts of each PCI mapping. By default, each mapping of the cluster is on each of its hosts."""
    described: Mapping[str, Iterable[str]] | None = _read_description().get("pciMappings")
    return dict.fromkeys(_values_of("mapping", cluster), hosts(cluster)) if described is None else described


def bridges(cluster: Mapping[str, Any], node: str = "") -> Iterable[str]:
    """Return the bridges of a host. By default, they are the installer's and those that the cluster names."""
    names = _read_description().get("bridges") or sorted({"vmbr0", *_values_of("bridge", cluster)})
    return [name for name in names if not node or has_bridge(node, name)]


def has_bridge(node: str, bridge: str) -> bool:
    """Return whether a host has a bridge. The site description lists the bridges, or maps each to its hosts."""
    described = _read_description().get("bridges")
    if isinstance(described, dict):
        return node in described.get(bridge, ())
    return not described or bridge in described


def has_node_network(bridge: str, vlan: int) -> bool:
    """Return whether the node network is on a bridge and VLAN, where 0 is untagged. By default, it is on all."""
    networks = _read_description().get("nodeNetworks")
    return networks is None or (f"{bridge}.{vlan}" if vlan else bridge) in networks


def cpu_of(node: str) -> str:
    """Return a host's CPU model. By default, all hosts have the same."""
    return str((_read_description().get("cpus") or {}).get(node, "Simulated CPU"))


def lacks_privilege(name: str) -> bool:
    """Return whether the token lacks a privilege. By default, it has the role of the guide."""
    if name == "Sys.Modify":
        return name not in _read_description().get("extraPrivileges", ())
    return name in _read_description().get("missingPrivileges", ["Sys.Console"])


def datacenter_options() -> Mapping[str, Any]:
    """Return the options of datacenter.cfg, in the format of ``GET /cluster/options``."""
    return _read_description().get("options") or {}


def datastore_type(name: str) -> str:
    """Return the storage type that a datastore's name implies, unless the site description has one."""
    if described := (_read_description().get("datastores") or {}).get(name, {}).get("type"):
        return str(described)
    if "zfs" in name:
        return "zfspool"
    return "dir" if holds_files(name) else "lvmthin"


def memory_of(node: str) -> int | None:
    """Return the MiB that a host has for running VMs, or None if it is unlimited."""
    limit: int | None = (_read_description().get("memory") or {}).get(node)
    return limit


def allocation_seconds() -> float:
    """Return for how many simulated seconds the disks of a new VM lock each of their datastores."""
    return float(_read_description().get("allocationSeconds", 1))


def containers() -> Mapping[int, str]:
    """Return the host of each container by its ID, which no VM can have."""
    return _read_description().get("containers") or {}


def datastores_of(node: str) -> Mapping[str, Datastore]:
    """Return the datastores that a host lists, which include those that it cannot use.

    By default, they are the installer's and those that the lab's stack file names.
    """
    _check_host(node, "listing datastores")
    names = _read_description().get("datastores") or sorted(
        {*_LOCAL_DATASTORES, *_values_of("datastore", lab_cluster())}
    )
    stores = {name: find_datastore(name) for name in names}
    return {name: store for name, store in stores.items() if store}


def _check_host(node: str, subject: str) -> None:
    hosts = _read_description().get("hosts")
    if hosts and node not in hosts:
        reason = f"there is no node '{node}' in this cluster, which has {', '.join(hosts)}"
        raise ProviderError(f"received an HTTP 500 response - Reason: {subject}: {reason}")


def find_datastore(name: str) -> Datastore | None:
    """Return a datastore, or None if the site description lists datastores but not this one."""
    described = _read_description().get("datastores")
    if described is not None:
        if name not in described:
            return None
        entry = described[name]
        hosts = entry.get("hosts")
        return Datastore(
            frozenset(entry["content"]),
            frozenset(hosts) if hosts else None,
            bool(entry.get("shared")),
            is_disabled=bool(entry.get("disable")),
            has_volume_chains=bool(entry.get("snapshot-as-volume-chain")),
        )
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
        description = yaml.safe_load(Path(path).read_text(encoding="utf-8"))
    except OSError, yaml.YAMLError:
        description = None
    if not isinstance(description, dict):
        raise ProviderError(
            f"{DESCRIPTION} is {path!r}, which is not a readable site description; see docs/how-to/rehearse.md"
        )
    return description


def _declared_shared() -> frozenset[str]:
    """Return the datastores that the lab's stack file declares as shared."""
    platform = lab_cluster().get("platform")
    shared = platform.get("sharedDatastores") if isinstance(platform, dict) else None
    return frozenset(map(str, shared)) if isinstance(shared, list) else frozenset()


def _values_of(key: str, value: object) -> Iterator[str]:
    return (item for item in values_under(key, value) if isinstance(item, str))


def lab_cluster() -> Mapping[str, Any]:
    """Return the cluster in the lab's stack file, or {} outside a lab."""
    return stack.cluster if (stack := lab_stack()) else {}
