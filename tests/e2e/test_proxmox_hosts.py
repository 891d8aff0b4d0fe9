"""Clusters on Proxmox VE hosts with different datastores and devices."""

import json
from pathlib import Path

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

SITE = {
    "hosts": ["pve1", "pve2", "pve3"],
    "datastores": {"nfs": {"content": ["import"], "shared": True}, "ceph": {"content": ["images"], "shared": True}},
    "pciMappings": {"gpu0": {"pve3": 1}},
}
CONTROL_PLANE, WORKER, GPU = "small-controlplane", "small-worker", "small-gpu"


def three_host_topology() -> Json:
    """Return the small cluster with one VM on each host, two schematics, Secure Boot and TPMs."""
    topology: Json = small_cluster("proxmox")
    topology["images"] = {
        "default": {"secureBoot": True},
        "gpu": {"secureBoot": True, "extensions": ["siderolabs/nvidia-open-gpu-kernel-modules-production"]},
    }
    topology["platform"] |= {"host": "pve1", "datastore": "ceph", "imageDatastore": "nfs", "pciMappings": ["gpu0"]}
    topology["platform"]["sharedDatastores"] = ["nfs", "ceph"]
    worker = topology["nodes"][1]
    worker["host"] = "pve2"
    gpu = {"name": GPU, "address": "10.30.0.131", "host": "pve3", "image": "gpu", "pci": [{"mapping": "gpu0"}]}
    topology["nodes"].append(worker | gpu)
    for node in topology["nodes"]:
        node |= {"tpm": True, "diskEncryption": {"tpm": True}}
    return topology


def test_vms_spread_over_hosts_and_stay_where_they_were_migrated(
    rehearsal: Rehearsal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "site.yaml").write_text(yaml.safe_dump(SITE))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    rehearsal.topology = three_host_topology()
    rehearsal.save()
    store = Store(rehearsal.run.folder / "proxmox.json")
    with rehearsal.deployed():
        proxmox = store.read()
        assert {vm["name"]: vm["node"] for vm in proxmox["vms"].values()} == {
            CONTROL_PLANE: "pve1",
            WORKER: "pve2",
            GPU: "pve3",
        }
        assert len(proxmox["files"]) == 2, "each image must be downloaded once for all hosts"
        with store.transaction() as proxmox:  # Migrate a VM, as Proxmox HA does when a host goes down.
            proxmox["vms"]["121"]["node"] = "pve3"
        rehearsal.node(WORKER)["memory"] += 1024
        rehearsal.save()
        since = len(rehearsal.journal())
        output = rehearsal.up("--refresh")
        assert f"the VM of {WORKER} is on pve3, but the stack file says pve2; it is not moved" in output
        assert set(rehearsal.machines_with("boot", since)) == {WORKER}
        assert store.read()["vms"]["121"]["node"] == "pve3"
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []


def test_volumes_and_firmware_drift_change_the_vm_in_place(
    rehearsal: Rehearsal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stores = {"local": {"content": ["import"]}, "local-lvm": {"content": ["images"], "hosts": ["pve"]}}
    (tmp_path / "site.yaml").write_text(yaml.safe_dump({"datastores": stores}))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    rehearsal.topology = small_cluster("proxmox")
    worker = rehearsal.node(WORKER)
    worker["volumes"] = {"old": {"slot": 2, "size": 20, "filesystem": "none"}}
    rehearsal.save()
    store = Store(rehearsal.run.folder / "proxmox.json")
    with rehearsal.deployed():
        since = len(rehearsal.journal())
        worker["volumes"]["new"] = {"slot": 1, "size": 30, "filesystem": "none"}
        rehearsal.save()
        rehearsal.up()
        with store.transaction() as proxmox:
            proxmox["vms"]["121"]["has"]["bios"] = "seabios"
        rehearsal.up("--refresh")
        vm = store.read()["vms"]["121"]["has"]
        assert {disk["serial"]: disk["pathInDatastore"][-6:] for disk in vm["disks"][1:]} == {
            "old": "disk-1",
            "new": "disk-2",
        }
        assert vm["bios"] == "ovmf" and rehearsal.machines_with("deleted", since) == []
        worker["host"] = "pve2"
        rehearsal.save()
        urn = next(resource["urn"] for resource in rehearsal.state() if resource["urn"].endswith(f"VmLegacy::{WORKER}"))
        output = rehearsal.pulumi("preview", "--non-interactive", "--replace", urn, fails=True)
        assert f"platform.datastore: local-lvm cannot hold the disks of {WORKER} on pve2" in output


def test_first_update_succeeds_with_an_unbuilt_image_and_slow_disks(
    rehearsal: Rehearsal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The endpoint forwards the download to pve2, and one VM locks the datastore for longer than another one waits."""
    (tmp_path / "site.yaml").write_text(yaml.safe_dump({"hosts": ["pve1", "pve2"], "allocationSeconds": 40}))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    rehearsal.topology = small_cluster("proxmox")
    rehearsal.topology["platform"]["host"] = "pve2"
    rehearsal.topology["nodes"].append(rehearsal.node(WORKER) | {"name": "small-other", "address": "10.30.0.122"})
    rehearsal.save()
    rehearsal.start()
    try:
        rehearsal.up("--parallel", "2")
        state = json.loads(rehearsal.pulumi("stack", "export"))["deployment"]["resources"]
        vms = {resource["urn"]: resource for resource in state if resource["type"].endswith(":VmLegacy")}
        assert len(vms) == 3
        assert all(vms.keys().isdisjoint(vm["dependencies"]) for vm in vms.values())
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
    finally:
        rehearsal.down()
