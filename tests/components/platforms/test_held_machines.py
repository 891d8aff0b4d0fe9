"""On every platform, the machine of a held node stays as it is."""

import asyncio

import pulumi
import pytest

from talos_stacks.simulator.fake_providers.proxmoxve import power
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from talos_stacks.state.machine_changes import describe_change
from talos_stacks.topology import Topology
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report
from tests.versions import NEXT_TALOS_PATCH

pytestmark = pytest.mark.slow


@pytest.fixture
def hold_worker(tmp_path, monkeypatch):
    """Deploy a cluster's machines, and hold its worker as if that had joined."""

    def deploy(cluster):
        stack, worker = Deployment(Site(cluster["platform"]["kind"], tmp_path, cluster)), cluster["nodes"][1]
        stack.up(cluster)
        worker["hold"] = True
        state = DeployedState(nodes={worker["name"]: AppliedConfig(f"::{worker['name']}", worker["address"], "")})
        monkeypatch.setattr(DeployedState, "of", lambda *_: state)
        monkeypatch.setattr(Topology, "ignoring_holds", lambda topology: topology)
        return stack

    return deploy


@pytest.mark.parametrize("kind", KINDS)
def test_hold_alone_changes_nothing(hold_worker, kind):
    cluster = small_cluster(kind)
    assert hold_worker(cluster).preview(cluster) == []


@pytest.mark.parametrize(
    ("volumes", "verb"),
    [
        ({"data": {"size": 10, "retire": True}}, "delete"),
        ({"data": {"size": 10}, "more": {"size": 11}}, "create"),
    ],
)
def test_held_vm_neither_loses_nor_gains_a_volume(hold_worker, volumes, verb):
    cluster = small_cluster("openstack")
    cluster["nodes"][1]["volumes"] = {"data": {"size": 10}}
    stack = hold_worker(cluster)
    cluster["nodes"][1]["volumes"] = volumes
    with pytest.raises(pulumi.RunError, match=f"small-worker is held, but this update would {verb} its Volume"):
        stack.preview(cluster)


def test_upgrade_leaves_the_images_on_the_host_of_a_held_vm(hold_worker):
    cluster = small_cluster("proxmox")
    cluster["nodes"][1]["host"] = "dead"
    stack = hold_worker(cluster)
    cluster["versions"]["talos"] = NEXT_TALOS_PATCH
    names = [step.name for step in stack.preview(cluster)]
    assert names and not any(name.startswith("dead-") for name in names)


@pytest.mark.parametrize(
    ("kind", "key", "value", "unit"),
    [("openstack", "flavor", "m1.xlarge", "GiB"), ("scaleway", "type", "PRO2-M", "GB")],
)
def test_plan_has_the_type_and_the_sizes_that_a_vm_misses(hold_worker, kind, key, value, unit, tmp_path, monkeypatch):
    cluster = small_cluster(kind)
    worker = cluster["nodes"][1]
    worker["volumes"] = {"data": {"size": 100}}
    stack, old = hold_worker(cluster), worker[key]
    request_report(tmp_path, monkeypatch)
    stack.preview(cluster)
    assert reported().machines["small-worker"].old == reported().machines["small-worker"].new
    worker |= {key: value, "volumes": {"data": {"size": 150}}}
    stack.preview(cluster)
    lines = describe_change(reported().machines["small-worker"])
    assert lines[0] == f"{key}: {old} -> {value}" and f"data: 100 -> 150 {unit}" in lines


def test_plan_describes_a_held_vm_on_a_dead_host_from_the_state(hold_worker, tmp_path, monkeypatch):
    cluster = small_cluster("proxmox")
    cluster["nodes"][1]["host"] = "pve2"
    stack = hold_worker(cluster)
    asyncio.run(power.take_down(Store(stack.site.path), stack.site.machines, "pve2"))
    # This harness never bootstraps etcd, and a first update needs every host.
    monkeypatch.setattr("talos_stacks.components.nodes.proxmox.outage._Site.first_update_errors", lambda *_: ())
    request_report(tmp_path, monkeypatch)
    stack.preview(cluster)
    assert reported().machines["small-worker"].old == reported().machines["small-worker"].new
    cluster["nodes"][1]["diskSize"] = 640
    stack.preview(cluster)
    assert describe_change(reported().machines["small-worker"])[1:] == [
        "system disk at scsi0: 32 -> 640 GiB on local-lvm",
        "the old values come from the state, because its host pve2 is offline",
    ]
