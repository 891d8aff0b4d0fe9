"""Longhorn does not use an erased disk again, and the commands say how to add it."""

import asyncio
import json
import re
import shlex

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.losses import describe_erased_disks
from talos_stacks.lifecycle.node.rejoin import rejoin
from talos_stacks.lifecycle.workload.copy_record import CONFIG_MAP
from talos_stacks.lifecycle.workload.longhorn import REPAIR_SECONDS, ErasedDiskWatch, LonghornDisks
from talos_stacks.lifecycle.workload.spec import Check, HealthChecks
from talos_stacks.simulator.machine.storage import StorageLayout
from tests.clients.kubernetes.server import Api
from tests.lifecycle.node.outages import outage_of
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import bring_up, etcd, running, until

MISMATCH = "Disk data(/var/mnt/data) on node a is not ready: record diskUUID doesn't match the one on the disk "
DUPLICATE = "Disk data(/var/mnt/data) on node a is not ready: disk has same file system ID 1 as other disks [old]"
SPEC = {"path": "/var/mnt/data", "allowScheduling": True, "storageReserved": 5, "tags": ["it's fast"]}
DEGRADED = Unmet("1 of 1 objects are unhealthy", "repair the workload", "the Volume to be healthy")


def longhorn_node(name, reason="", message=""):
    ready = {"type": "Ready", "status": str(not reason), "reason": reason, "message": message}
    return {
        "metadata": {"name": name, "namespace": "storage"},
        "spec": {"disks": {"data": SPEC}},
        "status": {"diskStatus": {"data": {"conditions": [ready]}}},
    }


ERASED = longhorn_node("a", "DiskFilesystemChanged", MISMATCH)


def patches_in(text):
    """Return the API path and the body of each printed kubectl command, as a shell reads it."""
    patches = []
    for command in re.findall(r"`(kubectl .*)`", text):
        _, _, namespace, verb, kind, name, _, patch_type, _, body = shlex.split(command)
        assert (verb, kind, patch_type) == ("patch", "nodes.longhorn.io", "merge")
        patches.append((f"/apis/longhorn.io/v1beta2/namespaces/{namespace}/nodes/{name}", json.loads(body)))
    return patches


def test_commands_add_the_disk_again_with_its_settings():
    ((problem, fix),) = LonghornDisks([ERASED, longhorn_node("b")]).describe(["a"])
    assert problem == "Longhorn does not use the disk /var/mnt/data of a (DiskFilesystemChanged)"
    assert [body["spec"]["disks"]["data"] for _, body in patches_in(fix)] == [{"allowScheduling": False}, None, SPEC]


@pytest.mark.parametrize(("reason", "message"), [("", ""), ("NodeNotReady", ""), ("DiskFilesystemChanged", DUPLICATE)])
def test_disk_that_longhorn_has_not_reported_is_named_only_right_after_an_erasure(reason, message):
    disks = LonghornDisks([longhorn_node("a", reason, message)])
    assert disks.describe() == disks.describe(["b"]) == []
    ((problem, hint),) = disks.describe(["a"])
    assert "Longhorn has disks on a" in problem and "`talos-stacks doctor` prints the commands" in hint


@pytest.mark.parametrize(("others", "is_stuck"), [("bc", True), ("bcd", False)])
async def test_wait_warns_once_and_ends_early_only_without_a_spare_node(others, is_stuck):
    volume = {"metadata": {"name": "pvc"}, "spec": {"numberOfReplicas": 3}, "status": {"robustness": "degraded"}}
    objects = {"nodes": [ERASED, *map(longhorn_node, others)], "volumes": [volume]}
    lines = []
    watch = ErasedDiskWatch([Check("longhorn")], lines.append)
    async with Api(others=objects).client() as client:
        await watch.explain(client, DEGRADED)
        unmet = await watch.explain(client, DEGRADED)
    (warning,) = lines
    assert warning.startswith("warning: ") and len(patches_in(warning)) == 3
    if is_stuck:
        assert unmet.final_after == REPAIR_SECONDS and "do not repeat a command" in unmet.hint
    else:
        assert unmet == DEGRADED


async def test_wait_for_a_degraded_volume_prints_the_commands(memory):
    kinds = [{"kind": kind, "name": f"{kind.lower()}s", "namespaced": True} for kind in ("Node", "Volume", "Replica")]
    memory.handlers["GET /apis/longhorn.io/v1beta2"] = lambda *_: {"resources": kinds}
    status = {"state": "attached", "robustness": "degraded"}
    volume = {"metadata": {"name": "pvc"}, "spec": {"numberOfReplicas": 3}, "status": status}
    memory.kubernetes.add("volumes.longhorn.io", volume)
    memory.kubernetes.add("nodes.longhorn.io", ERASED)
    memory.kubernetes.add("replicas.longhorn.io")
    record = {"metadata": {"name": CONFIG_MAP, "namespace": "kube-system"}, "data": {"w1": '{"Volume pvc": 3}'}}
    memory.kubernetes.add("configmaps", record)
    async with outage_of(memory, "w1", health_checks=HealthChecks((Check("longhorn"),), 1)) as outage:
        with pytest.raises(NotReady):
            await outage.node.wait_for_workload()
    assert len(patches_in("\n".join(memory.warnings))) == 3
    assert memory.changes == []


@pytest.mark.exhaustive
async def test_rejoin_finishes_once_the_printed_commands_have_run(tmp_path):
    async for lab in running(tmp_path, etcd()):
        storage = lab.simulation.storage
        storage.layout = lambda: StorageLayout(frozenset(["longhorn"]), uses_control_planes=True)
        storage.rebuild_seconds = 1
        await bring_up(lab)
        await until(lambda storage=storage: len(storage.nodes) == 4, "all nodes")
        storage.longhorn_disks["w1"].spec = None  # so that there is no spare node
        checks = HealthChecks((Check("longhorn"),), 60, has_schedulable_control_planes=True)
        node = TalosUpgrade(lab, "cp3", health_checks=checks, drain_timeout=30.0)
        servers, credentials = node.release.control_planes, lab.credentials()
        command = asyncio.create_task(rejoin(node.release, credentials, node.messages.append))

        def is_waiting(command=command, node=node):
            return command.done() or "waiting for you to add the erased disk of cp3" in "".join(node.messages)

        await until(is_waiting, "the wait for the disk")
        assert not command.done(), command.result()
        ((_, fix),) = await describe_erased_disks(servers, credentials)
        patches = patches_in("\n".join(node.messages))
        assert patches == patches_in(fix)
        async with any_api(servers, credentials) as client:
            with pytest.raises(KubernetesError, match="disable the disk"):
                await client.merge(*patches[1])
            for path, body in patches:
                await client.merge(path, body)
        await command
        assert await describe_erased_disks(servers, credentials) == [] and lab.events("violation") == []
