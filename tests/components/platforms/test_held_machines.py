"""On every platform, the machine of a held node stays as it is."""

import pulumi
import pytest

from talos_stacks.deployed.state import AppliedConfig, DeployedState
from talos_stacks.topology import Topology
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster
from tests.versions import NEXT_TALOS_PATCH


@pytest.fixture
def hold_worker(tmp_path, monkeypatch):
    """Deploy a cluster's machines, and hold its worker as if that had joined."""

    def deploy(cluster):
        stack, worker = Deployment(Site(cluster["platform"]["kind"], tmp_path, cluster)), cluster["nodes"][1]
        stack.up(cluster)
        worker["hold"] = True
        state = DeployedState({worker["name"]: AppliedConfig(f"::{worker['name']}", worker["address"], "")})
        monkeypatch.setattr(DeployedState, "of", lambda *_: state)
        monkeypatch.setattr(Topology, "ignoring_holds", lambda topology: topology)
        return stack

    return deploy


@pytest.mark.parametrize("kind", KINDS)
def test_hold_alone_changes_nothing(hold_worker, kind):
    cluster = small_cluster(kind)
    assert hold_worker(cluster).preview(cluster) == []


@pytest.mark.parametrize(("volumes", "verb"), [((), "delete"), (("data", "more"), "create")])
def test_held_vm_neither_loses_nor_gains_a_volume(hold_worker, volumes, verb):
    cluster = small_cluster("openstack")
    cluster["nodes"][1]["volumes"] = {"data": {"size": 10}}
    stack = hold_worker(cluster)
    cluster["nodes"][1]["volumes"] = {name: {"size": size} for size, name in enumerate(volumes, 10)}
    with pytest.raises(pulumi.RunError, match=f"small-worker is held, but this update would {verb} its Volume"):
        stack.preview(cluster)


def test_upgrade_leaves_the_images_on_the_host_of_a_held_vm(hold_worker):
    cluster = small_cluster("proxmox")
    cluster["nodes"][1]["host"] = "dead"
    stack = hold_worker(cluster)
    cluster["versions"]["talos"] = NEXT_TALOS_PATCH
    names = [step.name for step in stack.preview(cluster)]
    assert names and not any(name.startswith("dead-") for name in names)
