"""What `talos-stacks lab host` and `talos-stacks lab migrate` do to a lab's Proxmox VE."""

from types import SimpleNamespace

import pytest

from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.lab import proxmox
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WORKER = "small-worker"


def test_vm_migrates_and_loses_power_only_with_a_host_that_is_down(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_SPEED", "10000")
    site, cluster = Site("proxmox", tmp_path), small_cluster("proxmox")
    Deployment(site).up(cluster)
    monkeypatch.setattr(proxmox, "SimulatorClient", lambda _: site.machines)
    lab = SimpleNamespace(folder=tmp_path, socket=None), SimpleNamespace(platform="proxmox", cluster=cluster)

    assert proxmox.migrate(*lab, WORKER, "pve2") == f"{WORKER} has migrated from pve to pve2"
    assert Store(site.path).read()["vms"]["121"]["node"] == "pve2"
    assert proxmox.set_state(*lab, "pve2", "isolated") == "pve2 is isolated"
    with pytest.raises(LabError, match="small-controlplane stays on pve"):
        proxmox.migrate(*lab, "small-controlplane", "pve2")
    assert proxmox.set_state(*lab, "pve2", "down") == f"pve2 is down; {WORKER} lost power"
    assert proxmox.set_state(*lab, "pve2", "up") == f"pve2 is up; {WORKER} started"
    with pytest.raises(LabError, match="unknown host pve9"):
        proxmox.set_state(*lab, "pve9", "down")
