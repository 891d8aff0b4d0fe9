"""The tags that record which of a VM's disks the stack owns, once the provider no longer changes them.

The provider's list of disks then lacks those that were added later, and may have some that the stack does not own.
"""

import hashlib
import re
from dataclasses import dataclass, replace
from typing import get_args

from talos_stacks.findings import Path
from talos_stacks.state.proxmox import DISK_TAG
from talos_stacks.state.proxmox import has_disk_tags as has_disk_tags
from talos_stacks.state.proxmox import owned_disks as owned_disks
from talos_stacks.topology.platforms.proxmox.settings import CacheMode


@dataclass(frozen=True)
class WantedDisk:
    """A disk in the stack file."""

    key: Path
    """Its location below the node. Empty for the system disk."""
    interface: str
    size: int
    datastore: str
    cache: str | None
    serial: str = ""
    kept_cache: str | None = None
    """The mode that its tag has recorded, if the stack file no longer has one."""

    @property
    def digest(self) -> str:
        """Stands for the datastore and the cache mode."""
        return hashlib.sha256(f"{self.datastore} {self.cache or self.kept_cache}".encode()).hexdigest()[:4]

    def keeping_cache(self, digest: str | None) -> "WantedDisk":
        """Return the disk with the cache mode that a digest stands for. Without a key, a disk keeps its mode."""
        variants = (replace(self, kept_cache=mode) for mode in get_args(CacheMode))
        return next((disk for disk in variants if disk.digest == digest), self)

    @property
    def tag(self) -> str:
        """The tag. Proxmox VE stores tags in lowercase, so a plus sign marks each capital letter."""
        serial = re.sub("[A-Z]", r"+\g<0>", self.serial).lower()
        return f"{DISK_TAG}{self.interface}.{self.size}.{self.digest}.{serial}".removesuffix(".")
