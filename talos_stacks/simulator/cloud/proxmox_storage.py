"""The answers of the Proxmox VE API about datastores."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.fake_providers.proxmoxve import site, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.errors import ApiError, missing_permission
from talos_stacks.simulator.fake_providers.store import State

_GIB = 1024**3


def datastores(host: str) -> list[dict[str, Any]]:
    """Return the status of the datastores on a host. One that is restricted to other hosts is not enabled."""
    found = []
    for name, store in site.datastores_of(host).items():
        is_enabled = int(store.is_enabled_on(host))
        found.append({**_summary(name, store), "enabled": is_enabled, "active": is_enabled})
    return found


def configuration(name: str) -> dict[str, Any]:
    """Return a datastore's entry in storage.cfg."""
    if site.lacks_privilege("Datastore.Allocate"):
        raise missing_permission(f"/storage/{name}, Datastore.Allocate")
    store = site.find_datastore(name)
    if store is None:
        raise ApiError(f"storage '{name}' does not exist")
    optional = {
        "disable": int(store.is_disabled),
        "nodes": ",".join(sorted(store.hosts or ())),
        "snapshot-as-volume-chain": int(store.has_volume_chains),
    }
    return _summary(name, store) | {key: value for key, value in optional.items() if value}


def content(state: State, host: str, datastore: str, query: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the files and disks on a datastore, filtered by ``vmid`` and ``content``."""
    scope = site.storage_scope(host, datastore)
    found: list[dict[str, Any]] = []
    for key in state["files"]:
        if key.startswith(f"{scope}/{datastore}:"):
            volume = key.partition("/")[2]
            found.append({"volid": volume, "content": volume.partition(":")[2].partition("/")[0]})
    for number, vm in state["vms"].items():
        if "has" not in vm or site.storage_scope(vm["node"], datastore) != scope:
            continue
        for disk in (*vm["has"]["disks"], *volumes.unused(vm).values()):
            volume = volumes.volume_id(disk)
            exists = volume not in vm.get("deletedVolumes", ())
            if disk.get("datastoreId") == datastore and volumes.is_owned(vm, disk) and exists:
                found.append({"volid": volume, "content": "images", "vmid": int(number), "size": disk["size"] * _GIB})
    filters = {key: query[key] for key in ("content", "vmid") if key in query}
    return [item for item in found if all(str(item.get(key)) == value for key, value in filters.items())]


def _summary(name: str, store: site.Datastore) -> dict[str, Any]:
    kinds = ",".join(sorted(store.content))
    return {"storage": name, "type": site.datastore_type(name), "content": kinds, "shared": int(store.shared)}
