"""A cluster over three hosts of Proxmox VE, which share datastores and have different devices."""

from pathlib import Path

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.e2e.support.small import small

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

SITE = {
    "hosts": ["pve1", "pve2", "pve3"],
    "datastores": {"nfs": {"content": ["import"], "shared": True}, "ceph": {"content": ["images"], "shared": True}},
    "pciMappings": {"gpu0": {"pve3": 1}},
}
CONTROL_PLANE, WORKER, GPU = "small-controlplane", "small-worker", "small-gpu"


def over_three_hosts() -> Json:
    """Return the small cluster with a machine on each host, two schematics, secure boot and TPMs."""
    found: Json = small("proxmox")
    found["versions"]["talos"] = "v1.14.1"
    found["images"] = {
        "default": {"secureBoot": True},
        "gpu": {"secureBoot": True, "extensions": ["siderolabs/nvidia-open-gpu-kernel-modules-production"]},
    }
    found["platform"] |= {"host": "pve1", "datastore": "ceph", "imageDatastore": "nfs", "pciMappings": ["gpu0"]}
    found["platform"]["sharedDatastores"] = ["nfs", "ceph"]
    worker = found["nodes"][1]
    worker["host"] = "pve2"
    gpu = {"name": GPU, "address": "10.30.0.131", "host": "pve3", "image": "gpu", "pci": [{"mapping": "gpu0"}]}
    found["nodes"].append(worker | gpu)
    for node in found["nodes"]:
        node |= {"tpm": True, "diskEncryption": {"tpm": True}}
    return found


def test_machines_live_on_three_hosts_and_stay_where_they_were_moved(
    rehearsal: Rehearsal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "site.yaml").write_text(yaml.safe_dump(SITE))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    rehearsal.topology = over_three_hosts()
    rehearsal.save()
    store = Store(rehearsal.run.folder / "proxmox.json")
    with rehearsal.living():
        there = store.read()
        assert {vm["name"]: vm["node"] for vm in there["vms"].values()} == {
            CONTROL_PLANE: "pve1",
            WORKER: "pve2",
            GPU: "pve3",
        }
        assert len(there["files"]) == 2, "each image is downloaded once, for all hosts"
        with store.change() as known:  # as high availability does when a host goes down
            known["vms"]["121"]["node"] = "pve3"
        rehearsal.node(WORKER)["memory"] += 1024
        rehearsal.save()
        before = len(rehearsal.journal())
        said = rehearsal.up("--refresh")
        assert f"the VM of {WORKER} is on pve3, and not on pve2 as the stack file says: it stays there" in said
        assert {each["machine"] for each in rehearsal.journal()[before:] if each["event"] == "boot"} == {WORKER}
        assert store.read()["vms"]["121"]["node"] == "pve3"
        assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
