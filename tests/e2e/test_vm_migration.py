"""Migrations of VMs between Proxmox VE hosts, with Pulumi and the commands."""

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"


def hosts(lab):
    return {vm["name"]: vm["node"] for vm in Store(lab.run.folder / "proxmox.json").read()["vms"].values()}


def test_vms_migrate_as_the_preview_says_and_only_when_asked(rehearsal, tmp_path, monkeypatch):
    site = {"hosts": ["pve", "pve2", "pve3"], "cpus": {"pve2": "another"}}
    (tmp_path / "site.yaml").write_text(yaml.safe_dump(site))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    rehearsal.topology = small_cluster("proxmox")
    control_plane, worker = rehearsal.node(CONTROL_PLANE), rehearsal.node(WORKER)
    worker["cpu"] = "host"
    rehearsal.save()
    with rehearsal.deployed() as lab:
        since = len(lab.journal())
        control_plane["host"] = worker["host"] = "pve2"
        lab.save()
        output = lab.cli("up", "--yes")
        assert f"{CONTROL_PLANE}: pve -> pve2, live\n" in output
        assert f"{WORKER}: pve -> pve2, offline, behind a drain\n" in output
        assert hosts(lab) == {CONTROL_PLANE: "pve2", WORKER: "pve2"}
        assert lab.machines_with("boot", since) == [WORKER]

        lab.cli("lab", "migrate", WORKER, "pve")
        worker["memory"] += 1024
        lab.save()
        output = lab.cli("up", "--yes")
        assert f"migrate the VM with `talos-stacks up --migrate {WORKER}`" in output
        assert hosts(lab)[WORKER] == "pve"

        control_plane["host"] = "pve3"
        lab.save()
        urn = next(resource["urn"] for resource in lab.state() if resource["urn"].endswith(f"VmLegacy::{WORKER}"))
        lab.cli("up", "--yes", "--migrate", WORKER, "--target", urn)
        assert hosts(lab) == {CONTROL_PLANE: "pve2", WORKER: "pve2"}
        lab.save_plan()
        lab.apply_plan()
        assert hosts(lab) == {CONTROL_PLANE: "pve3", WORKER: "pve2"}
        assert lab.steps() == {} and lab.journal("violation") == []
