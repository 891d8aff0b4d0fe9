"""What a client of a real API server sees when it resumes its watch after a restore."""

import io
import json

import pytest

from talos_stacks.clients.kubernetes import Client
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.revision import with_new_revision
from talos_stacks.simulator.machine.services.endpoints import admin_tls
from tests.cli.machines import member
from tests.simulator.machine.lab import etcd, running, until

pytestmark = pytest.mark.xdist_group("kubernetes")

MAPS = "/api/v1/namespaces/kube-system/configmaps"


@pytest.fixture
async def lab(tmp_path):
    async for single in running(tmp_path, etcd()):
        single.use_real_kubernetes()
        machine = await single.in_maintenance("cp1", 11)
        await single.apply(machine, single.configuration("cp1"))
        await single.bootstrap(machine)
        await until(lambda: single.events("kubelet-joined"), "the Node")  # noqa: B023
        yield single


def api(lab):
    return Client(f"https://{lab.network}.11:6443", admin_tls(lab.named("cp1").session.settings))


@pytest.mark.exhaustive
async def test_watch_from_before_the_restore_is_told_to_list_again(lab):
    machine, node = lab.named("cp1"), NodeRef("cp1", f"{lab.network}.11")
    snapshot = SnapshotFile(io.BytesIO(await member(lab, "cp1").snapshot()), "")
    snapshot.check()
    for _ in range(500):
        await member(lab, "cp1").put("busy", b"")
    async with api(lab) as client:
        seen = (await client.post(MAPS, {"metadata": {"name": "late"}}))["metadata"]["resourceVersion"]
    await machine.power_off()
    machine.wipe_etcd()
    await machine.power_on()
    wait_options = WaitOptions(timeout=120)
    source = with_new_revision(snapshot, pytest.fail)
    await restore.bootstrap_from_snapshot(node, source, lab.credentials(), wait_options=wait_options)
    await restore.wait_for_control_planes([node], lab.credentials(), wait_options=wait_options)
    async with api(lab) as client:
        events = await client.text(f"{MAPS}?watch=true&timeoutSeconds=3&resourceVersion={seen}")
        assert json.loads(events)["object"]["code"] == 410
        await client.post(MAPS, {"metadata": {"name": "late"}})  # It is gone, and Kubernetes writes again.
