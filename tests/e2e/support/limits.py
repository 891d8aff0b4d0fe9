"""Make the fake platforms run out of capacity."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest


@contextmanager
def room_for(machines: int, folder: Path) -> Iterator[None]:
    """Let every platform run this many VMs of the small cluster. It still creates further ones, which then fail."""
    site = folder / "site.yaml"
    site.write_text(f"memory: {{ pve: {4096 * machines + 1} }}")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_OPENSTACK_LIMITS", f"recheck={machines}")
        patch.setenv("LAB_PROXMOX_SITE", str(site))
        patch.setenv("LAB_SCALEWAY_LIMITS", f"stock={machines}")
        yield
