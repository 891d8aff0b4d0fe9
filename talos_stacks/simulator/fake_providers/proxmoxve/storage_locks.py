"""The locks that Proxmox VE holds on a datastore while it allocates a disk (``vdisk_alloc`` in pve-storage)."""

import asyncio
import time
from collections.abc import Callable

from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.settings import speed

_WAIT_SECONDS = 10
"""The default of ``lock_file`` in pve-common, and of ``cfs_lock_storage`` in pve-cluster."""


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
