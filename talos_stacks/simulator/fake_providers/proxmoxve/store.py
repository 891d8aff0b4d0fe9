"""What the pretended Proxmox VE remembers."""

from pathlib import Path

from talos_stacks.simulator.fake_providers import store


class Store(store.Store):
    """Virtual machines by id, files by node and id, pools and PCI mappings by name."""

    def __init__(self, path: Path | None = None) -> None:
        """Use ``path``; without one, the lab's own."""
        super().__init__("proxmox", ("vms", "files", "pools", "pci"), path)
