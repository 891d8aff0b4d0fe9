"""A larger disk ends as a larger volume, with the drains and reboots that the preview has promised."""

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.rehearsal.replay import History
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"
SYSTEM_DISKS = {
    "openstack": lambda size: {"bootVolume": {"size": size}},
    "proxmox": lambda size: {"diskSize": size},
    "scaleway": lambda size: {"rootVolume": {"size": size}},
}


@pytest.mark.parametrize("kind", SYSTEM_DISKS)
def test_system_disk_and_data_volume_grow_with_one_reboot_each(rehearsal: Rehearsal, kind: str) -> None:
    rehearsal.topology = small_cluster(kind)
    volume = {"size": 100} | ({"slot": 1} if kind == "proxmox" else {})
    rehearsal.node(CONTROL_PLANE).update(SYSTEM_DISKS[kind](30))
    rehearsal.node(WORKER)["volumes"] = {"data": volume}
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.node(CONTROL_PLANE).update(SYSTEM_DISKS[kind](60))
        volume["size"] = 200
        rehearsal.save()
        plan, since = rehearsal.plan(), len(rehearsal.journal())
        output = rehearsal.up()
        rehearsal.assert_kept(plan, since)
        history = History(rehearsal.journal(), since)
        assert (history.drains, history.reboots) == (2, 2)
        assert "volume EPHEMERAL has 5" in output and "volume u-data has" in output
        assert "has room for" not in output
        assert rehearsal.steps() == {}


def test_csi_volume_stays_while_the_other_disks_change(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("proxmox")
    del rehearsal.topology["nodes"][1]
    node = rehearsal.node(CONTROL_PLANE)
    node["volumes"] = {"raw": {"slot": 1, "size": 10, "filesystem": "none"}}
    rehearsal.save()
    store = Store(rehearsal.run.folder / "proxmox.json")
    csi = {"interface": "scsi9", "datastoreId": "local-lvm", "pathInDatastore": "vm-9999-pvc-1", "size": 1}
    with rehearsal.deployed():
        with store.transaction() as proxmox:
            proxmox["vms"]["111"]["has"]["disks"].append(csi)
        since = len(rehearsal.journal())
        node["diskSize"], node["volumes"]["raw"]["retire"] = 64, True
        rehearsal.save()
        assert "volume EPHEMERAL has 60 GiB" in rehearsal.up()
        assert History(rehearsal.journal(), since).drains == 1
        system, other = store.read()["vms"]["111"]["has"]["disks"]
        assert (system["size"], other) == (64, csi)
        assert rehearsal.steps("--refresh") == {}
