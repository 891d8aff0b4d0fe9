"""A Proxmox VE cluster whose nodes have their own networks and disks for /var."""

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WORKER = "small-worker"


def test_wrong_vlan_cuts_off_one_node_and_var_moves_only_with_a_new_vm(rehearsal, tmp_path, monkeypatch):
    (tmp_path / "site.yaml").write_text(yaml.safe_dump({"nodeNetworks": ["vmbr0"]}))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    topology = rehearsal.topology = small_cluster("proxmox")
    topology["nodes"][0] |= {"diskSize": 5, "ephemeral": {"size": 20}, "datastore": "local-zfs"}
    topology["nodes"].append(topology["nodes"][1] | {"name": "second", "address": "10.30.0.122"})
    rehearsal.save()
    store = Store(rehearsal.run.folder / "proxmox.json")

    def tags():
        return sorted(vm["has"]["networkDevices"][0].get("vlanId") or 0 for vm in store.read()["vms"].values())

    with rehearsal.deployed():
        rollout = topology.get("rollout", {})
        topology |= {"roles": {"worker": {"nodes": {"vlan": 7}}}, "rollout": {"workersAtOnce": 2, "timeout": 30}}
        rehearsal.save()
        assert "its machine has another bridge or VLAN now" in rehearsal.up(fails=True)
        assert tags() == [0, 0, 7]
        topology |= {"roles": {}, "rollout": rollout}
        rehearsal.node("second")["smbiosSerial"] = True
        rehearsal.save()
        since = len(rehearsal.journal())
        rehearsal.up()
        assert tags() == [0, 0, 0] and set(rehearsal.machines_with("boot", since)) == {"second"}
        rehearsal.node(WORKER)["ephemeral"] = {"size": 20}
        rehearsal.save()
        assert f"run `talos-stacks replace {WORKER}`" in rehearsal.up(fails=True)
        rehearsal.cli("replace", WORKER, "--yes")
        assert [disk["size"] for disk in store.read()["vms"]["121"]["has"]["disks"]] == [32, 20]
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
