"""The inventory of a host, for the answers that the lab's Proxmox VE cannot give. No test here opens a connection."""

from types import SimpleNamespace

import pytest

from talos_stacks.clients.proxmox import Client
from tests.e2e.support.small import small_cluster
from tests.real.proxmox.host import Host

ANSWERS = {
    "/cluster/resources": [
        {"vmid": 111, "type": "lxc", "name": "has-the-id"},
        {"vmid": 300, "type": "qemu", "name": "in-the-pool", "pool": "small"},
        {"vmid": 301, "type": "qemu", "name": "unrelated", "pool": "smaller"},
    ],
    "/pools": [{"poolid": "small"}, {"poolid": "smaller"}],
    "/nodes/pve/storage": [
        {"storage": "tank", "content": "images,rootdir", "active": 1},
        {"storage": "unplugged", "content": "images", "active": 0},
    ],
    "/nodes/pve/storage/local/content": [
        {"volid": "local:import/small-0123abcd-talos.qcow2", "content": "import"},
        {"volid": "local:import/small-town-0123abcd-talos.qcow2", "content": "import"},
        {"volid": "local:backup/vzdump-qemu-121.vma.zst", "content": "backup", "vmid": 121},
    ],
    "/nodes/pve/storage/local-lvm/content": [{"volid": "local-lvm:vm-301-disk-0", "content": "images", "vmid": 301}],
    "/nodes/pve/storage/tank/content": [{"volid": "tank:vm-121-cloudinit", "content": "images", "vmid": "121"}],
}


@pytest.mark.asyncio
async def test_inventory_has_only_what_shares_an_id_or_a_name_with_the_run(monkeypatch):
    async def answer(_, path, **__):
        return ANSWERS[path]

    monkeypatch.setattr(Client, "get", answer)
    host = Host(SimpleNamespace(cluster=small_cluster("proxmox"), proxmox_token="suite@pve!real=secret"))
    assert (await host.inventory()).describe() == [
        "guest 111 (has-the-id)",
        "guest 300 (in-the-pool)",
        "disk tank:vm-121-cloudinit",
        "boot image local:import/small-0123abcd-talos.qcow2",
        "pool small",
    ]
