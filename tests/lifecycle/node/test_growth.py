"""The volume of a patch fills a larger disk of a simulated machine, wherever an update has stopped."""

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.status.collect import ClusterObservation
from talos_stacks.engine.status.desired import DesiredState
from talos_stacks.engine.status.evaluate import Status
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.lifecycle.health.etcd_maintenance import EtcdReport
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.inspection.effects import RunningNode, inspect_node
from talos_stacks.lifecycle.node import machine_change
from talos_stacks.lifecycle.node.spec import NodeRef, Outage
from talos_stacks.machinery import parse_configuration
from talos_stacks.simulator.machine.hardware import GIB, Disk
from tests.components.rollout.support import lab_topology
from tests.documents import document
from tests.simulator.machine.devices import configure, restart, volume_status
from tests.simulator.machine.lab import running
from tests.versions import CONTRACT_1_14, CONTRACT_1_15

pytestmark = pytest.mark.slow

PROVISIONING = {"diskSelector": {"match": "disk.serial == 'D'"}, "minSize": "1GiB", "grow": True}


@pytest.fixture
async def lab(request, tmp_path, monkeypatch):
    """The machine a, with the volume on a disk of 10 GiB, and an empty disk of 5 GiB."""
    monkeypatch.setattr(machine_change, "_RESIZE_SECONDS", 0)
    async for lab in running(tmp_path):
        lab.use(getattr(request, "param", CONTRACT_1_14))
        disks = [{}, {"name": "/dev/sdb", "serial": "D", "size": 10 * GIB}, {"name": "/dev/sdc", "size": 5 * GIB}]
        machine = await lab.in_maintenance("a", 11, platform="nocloud", disks=disks)
        await configure(lab, machine, document("UserVolumeConfig", name="own", provisioning=PROVISIONING))
        await volume_status(machine, "u-own")
        yield lab


def resize(lab, with_volume, empty):
    lab.named("a").set_disks([Disk(), Disk("/dev/sdb", with_volume * GIB, serial="D"), Disk("/dev/sdc", empty * GIB)])


def reference(lab):
    return NodeRef("a", lab.named("a").hardware.address)


def new_growth(lab, with_volume, empty):
    """Return the step of an update that knows nothing of earlier ones."""
    task = Outage(reference(lab), True, (reference(lab),), 30, 0, False, True)
    sizes = {"u-own": 0, "u-first": with_volume * GIB, "u-second": empty * GIB}
    return machine_change.VolumeGrowth(task, sizes, lab.credentials(), lambda _: None)


async def unused_room(lab):
    """Return what `talos-stacks status` says about volumes."""
    topology = lab_topology()
    node = topology.controlplanes[0]
    async with QUICK_PROBE.client_pool(lab.credentials()) as client_pool:
        client = await client_pool.client(reference(lab))
        config = parse_configuration(await client.machine_configuration())
        inspection = await inspect_node(RunningNode(topology, node, client, config))
    reports = {node.name: NodeReport(version=str(topology.versions.talos)) for node in topology.nodes}
    etcd = EtcdReport(EtcdCluster.of([]), {}, None)
    observed = ClusterObservation(reports, etcd, {}, inspections={node.name: inspection})
    status = Status.of("lab", DesiredState(topology, None, {}), observed)
    return [finding for finding in status.findings if "volume" in finding]


async def test_growth_resumes_from_what_the_node_reports_and_status_names_the_unused_room(lab):
    with pytest.raises(OperationError, match="no data disk has grown to 20 GiB"):
        await new_growth(lab, 20, 5).verify()
    resize(lab, 20, 5)
    assert await new_growth(lab, 20, 5).needs_reboot()
    with pytest.raises(OperationError, match="volume u-own has 10 GiB, but its disk has room for 20 GiB"):
        await new_growth(lab, 20, 5).verify()
    (finding,) = await unused_room(lab)
    assert "volume u-own: has 10 GiB, but its disk has room for 20 GiB" in finding
    assert "`talos-stacks reboot lab-controlplane-01`" in finding

    await restart(lab, lab.named("a"))
    assert not await new_growth(lab, 20, 5).needs_reboot()
    await new_growth(lab, 20, 5).verify()
    assert await unused_room(lab) == []


async def test_larger_disk_without_the_volume_needs_no_reboot(lab):
    resize(lab, 10, 8)
    assert not await new_growth(lab, 10, 8).needs_reboot()
    await new_growth(lab, 10, 8).verify()


@pytest.mark.parametrize("lab", [CONTRACT_1_15], indirect=True)
async def test_talos_1_15_fills_a_larger_disk_without_a_reboot(lab):
    resize(lab, 20, 5)
    await new_growth(lab, 20, 5).verify()
    assert await unused_room(lab) == []
