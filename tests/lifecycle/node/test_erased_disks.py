"""Longhorn does not use an erased disk again, and the commands say how to add it."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.workload.copy_record import CONFIG_MAP
from talos_stacks.lifecycle.workload.longhorn import REPAIR_SECONDS, ErasedDiskWatch, LonghornDisks
from talos_stacks.lifecycle.workload.presets import LONGHORN
from talos_stacks.lifecycle.workload.spec import Check, HealthChecks
from tests.clients.kubernetes.server import Api
from tests.lifecycle.node.longhorn_commands import patches_in
from tests.lifecycle.node.outages import outage_of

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


@pytest.mark.parametrize("condition", [{"status": "True"}, {"type": "Schedulable"}])
def test_only_an_unmet_ready_condition_reports_an_erasure(condition):
    node = longhorn_node("a", "DiskFilesystemChanged", MISMATCH)
    node["status"]["diskStatus"]["data"]["conditions"][0] |= condition
    assert LonghornDisks([node]).erased == []


@pytest.mark.parametrize(
    ("node", "robustness", "spec", "is_stuck"),
    [
        (ERASED, "degraded", {}, True),
        (ERASED, "healthy", {"numberOfReplicas": 3}, False),
        (longhorn_node("a"), "degraded", {"numberOfReplicas": 3}, False),
    ],
)
async def test_only_a_degraded_volume_needs_the_erased_disk(node, robustness, spec, is_stuck):
    volume = {"metadata": {"name": "pvc"}, "spec": spec, "status": {"robustness": robustness}}
    watch = ErasedDiskWatch([Check(api_version=LONGHORN)], lambda _: None)
    async with Api(others={"nodes": [node], "volumes": [volume]}).client() as client:
        assert (await watch.explain(client, DEGRADED) != DEGRADED) is is_stuck


@pytest.mark.parametrize(
    ("preset", "unmet", "requests"),
    [("longhorn", DEGRADED, 1), ("rook-ceph", DEGRADED, 0), ("longhorn", replace(DEGRADED, final=True), 0)],
)
async def test_result_of_the_poll_stays_if_longhorn_cannot_explain_it(preset, unmet, requests):
    client = Mock(spec=["get"], get=AsyncMock(side_effect=KubernetesError("cp1", 500, "timeout")))
    assert await ErasedDiskWatch([Check(preset)], pytest.fail).explain(client, unmet) is unmet
    assert client.get.await_count == requests
