"""The state file of the fake Proxmox VE, with the long tasks of its VMs and the locks on its datastores.

A VM's entry has its current configuration in ``has``, in the provider's format. A test may set these keys beside it:

- ``pending``: disks by interface, and other properties by name, that the next start applies
- ``unused``: the names or IDs of detached volumes
- ``snapshots`` (a list of names), ``lock``, ``replication`` (a list of hosts)
- ``hung``: a guest that ignores a shutdown
- ``ha``: True or ``started``, or ``stopped``, ``error`` or ``ignored``
- ``task`` and ``migration``: a task that ends at the time ``ends``, even without a client, or once clients have seen it
  run ``polls`` times. It fails if it has ``error``.
- ``nextMove``: these three keys for the task of the next move
"""

import asyncio
import math
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, override

from talos_stacks.simulator.fake_providers import store
from talos_stacks.simulator.fake_providers.proxmoxve import site, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.settings import speed

_WAIT_SECONDS = 10
"""The default of ``lock_file`` in pve-common, and of ``cfs_lock_storage`` in pve-cluster."""


def running(vm: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the running tasks by their type."""
    found = {}
    if "migration" in vm:
        found["qmigrate"] = vm["migration"]
    if "task" in vm:
        found[vm["task"]["type"]] = vm["task"]
    return found


def _settle(vm: dict[str, Any]) -> None:
    """Finish the tasks that are over."""
    if "migration" in vm and _is_over(vm["migration"]):
        vm["node"] = vm.pop("migration")["target"]
        vm.pop("lock", None)
    if "task" in vm and _is_over(vm["task"]):
        task = vm.pop("task")
        vm["exitStatus"] = task.get("error", "OK")
        if "storage" in task and "error" not in task:
            volumes.move(vm, task["disk"], task["storage"], deletes_source=task.get("delete", True))


def check_idle(vm: Mapping[str, Any]) -> None:
    """Raise ApiError if a task holds the VM's lock file. Real Proxmox VE first waits for 10 seconds."""
    if "task" in vm:
        raise ApiError(f"can't lock file '/var/lock/qemu-server/lock-{vm['has']['vmId']}.conf' - got timeout")


def check_unlocked(vm: Mapping[str, Any]) -> None:
    """Raise ApiError if a task such as a backup has set ``lock`` in the configuration."""
    if lock := vm.get("lock"):
        raise ApiError(f"VM is locked ({lock})")


def _is_over(task: Mapping[str, Any]) -> bool:
    return bool(task.get("ends", math.inf) <= time.time() or task.get("polls", 1) <= 0)


class Store(store.Store):
    """VMs by id, files by host and id, and pools, PCI mappings and the hosts that were taken down by name."""

    def __init__(self, path: Path | None = None) -> None:
        """``path`` defaults to a file in the lab's folder."""
        super().__init__("proxmox", ("vms", "files", "pools", "pci", "hosts"), path)

    @override
    def read(self) -> store.State:
        """Return the current state. A task of Proxmox VE ends even if nobody waits for it."""
        state = super().read()
        for vm in state["vms"].values():
            _settle(vm)
        return state


class StorageLocks:
    """One lock for each shared datastore, and one for each local datastore of each host."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._free_at: dict[tuple[str, str], float] = {}

    async def allocate(self, host: str, datastore: str) -> None:
        """Take as long as the disks of a new VM need. Raises ProviderError if other VMs hold the lock for too long."""
        scope = site.storage_scope(host, datastore)
        now = self._clock()
        start = max(now, self._free_at.get((scope, datastore), now))
        if start - now > _WAIT_SECONDS / speed():
            await asyncio.sleep(_WAIT_SECONDS / speed())
            local = f"can't lock file '/var/lock/pve-manager/pve-storage-{datastore}' - got timeout"
            shared = f"cfs-lock 'storage-{datastore}' error: got lock request timeout"
            raise ProviderError(f"VM create: {local if scope == host else shared}")
        end = start + site.allocation_seconds() / speed()
        self._free_at[scope, datastore] = end
        await asyncio.sleep(end - now)
