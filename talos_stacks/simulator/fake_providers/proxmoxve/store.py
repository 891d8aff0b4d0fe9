"""The state file of the fake Proxmox VE."""

import time
from pathlib import Path

from talos_stacks.simulator.fake_providers import store


class Store(store.Store):
    """VMs by id, files by host and id, and pools, PCI mappings and the hosts that were taken down by name."""

    def __init__(self, path: Path | None = None) -> None:
        """``path`` defaults to a file in the lab's folder."""
        super().__init__("proxmox", ("vms", "files", "pools", "pci", "hosts"), path)

    def read(self) -> store.State:
        """Return the current state. A migration is a task of Proxmox VE, and ends even if nobody waits for it."""
        state = super().read()
        for vm in state["vms"].values():
            if "migration" in vm and vm["migration"]["ends"] <= time.time():
                vm["node"] = vm.pop("migration")["target"]
                del vm["lock"]
        return state
