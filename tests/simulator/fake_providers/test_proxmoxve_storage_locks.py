"""The locks of datastores in the fake Proxmox VE."""

import asyncio

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.store import StorageLocks


@pytest.mark.parametrize(
    ("seconds", "datastore", "other_host", "error"),
    [
        (9, "local-lvm", "pve", None),
        (11, "local-lvm", "pve", "can't lock file '/var/lock/pve-manager/pve-storage-local-lvm' - got timeout"),
        (11, "local-lvm", "pve2", None),
        (11, "ceph", "pve2", "cfs-lock 'storage-ceph' error: got lock request timeout"),
    ],
)
async def test_new_vm_waits_ten_seconds_for_its_datastore(seconds, datastore, other_host, error, tmp_path, monkeypatch):
    (tmp_path / "site.yaml").write_text(f"allocationSeconds: {seconds}")
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    monkeypatch.setenv("LAB_SPEED", "1000")
    locks = StorageLocks(clock=lambda: 0)
    allocations = (locks.allocate(host, datastore) for host in ("pve", other_host))
    first, second = await asyncio.gather(*allocations, return_exceptions=True)
    assert first is None
    assert (second and str(second)) == (error and f"VM create: {error}")
