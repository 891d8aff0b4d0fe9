"""The state file of the fake Proxmox VE.

A VM's entry has its current configuration in ``has``, in the provider's format. A test may set these keys beside it:

- ``pending``: disks by interface, and other properties by name, that the next start applies
- ``unused``: the names or IDs of detached volumes
- ``snapshots``, ``lock``, ``replication`` (a list of hosts), and ``hung`` for a guest that ignores a shutdown
- ``ha``: see ``power``
- ``task``, ``migration`` and ``nextMove``: see ``tasks``
"""

from pathlib import Path

from talos_stacks.simulator.fake_providers import store
from talos_stacks.simulator.fake_providers.proxmoxve import tasks


class Store(store.Store):
    """VMs by id, files by host and id, and pools, PCI mappings and the hosts that were taken down by name."""

    def __init__(self, path: Path | None = None) -> None:
        """``path`` defaults to a file in the lab's folder."""
        super().__init__("proxmox", ("vms", "files", "pools", "pci", "hosts"), path)

    def read(self) -> store.State:
        """Return the current state. A task of Proxmox VE ends even if nobody waits for it."""
        state = super().read()
        for vm in state["vms"].values():
            tasks.settle(vm)
        return state
