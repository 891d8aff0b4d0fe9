"""The wait for kube-vip on a Talos node, before the last kubeadm control plane is removed."""

from types import SimpleNamespace

import pytest

from talos_stacks.lifecycle.kubeadm_removal import run
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.lifecycle.kubeadm_removal.support import kube_vip_pod

NODES = [
    {
        "metadata": {"name": name},
        "status": {"conditions": [{"type": "Ready", "status": ready}], "nodeInfo": {"osImage": system}},
    }
    for name, system, ready in (
        ("master-1", "Debian", "True"),
        ("cp-1", "Talos", "True"),
        ("cp-down", "Talos", "Unknown"),
        ("cp-reverted", "Debian", "True"),
        ("worker-1", "Talos", "True"),
    )
]
CONTROL_PLANES = [NodeRef("cp-1", "10.0.0.31"), NodeRef("cp-down", "10.0.0.32"), NodeRef("cp-reverted", "10.0.0.33")]


@pytest.fixture
def poll(monkeypatch):
    """Poll with the given pods, ten seconds after the previous poll."""
    probe, clock = run.KubeVipProbe(CONTROL_PLANES), SimpleNamespace(now=0.0)
    monkeypatch.setattr(run, "time", SimpleNamespace(monotonic=lambda: clock.now))

    async def poll_with(*pods):
        async def get(path, **_):
            return {"items": pods if path.endswith("/pods") else NODES}

        clock.now += 10
        return await probe.poll(SimpleNamespace(get=get))

    return poll_with


async def test_only_a_stable_pod_on_a_talos_control_plane_counts(poll):
    others = [kube_vip_pod(node) for node in ("master-1", "worker-1", "cp-down", "cp-reverted")]
    for _ in range(2):
        assert (await poll(*others)).seen == "no ready Talos control plane node has a kube-vip pod"
    for _ in range(2):
        assert "CrashLoopBackOff" in (await poll(*others, kube_vip_pod("cp-1", crashes=True))).seen
    for restarts in (1, 2, 3):
        assert await poll(*others, kube_vip_pod("cp-1", restarts=restarts))
    assert await poll(*others, kube_vip_pod("cp-1", restarts=3)) is None


async def test_pod_that_was_not_ready_must_stay_ready_again(poll):
    for crashes in (False, True, False):
        assert await poll(kube_vip_pod("cp-1", crashes=crashes))
    assert await poll(kube_vip_pod("cp-1")) is None


async def test_terminating_pod_does_not_count(poll):
    pod = kube_vip_pod("cp-1")
    pod["metadata"]["deletionTimestamp"] = "2026-12-01T00:00:00Z"
    for _ in range(2):
        assert await poll(pod)


async def test_static_pods_and_kube_vip_for_services_do_not_block(poll):
    assert await poll(kube_vip_pod("master-1", owner="Node"), kube_vip_pod("master-1", feature="svc_enable")) is None


@pytest.mark.parametrize("status", [{}, {"status": {"phase": "Pending"}}])
async def test_pod_that_has_not_started_does_not_count(poll, status):
    pod = kube_vip_pod("cp-1")
    del pod["status"]
    for _ in range(2):
        assert await poll(pod | status)


async def test_pod_without_an_owner_does_not_block(poll):
    pod = kube_vip_pod("master-1")
    del pod["metadata"]["ownerReferences"]
    assert await poll(pod) is None
