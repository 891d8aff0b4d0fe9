"""The wait for kube-vip on a Talos node, before the last kubeadm control plane is removed."""

from types import SimpleNamespace

import pytest

from talos_stacks.lifecycle.kubeadm_removal import kube_vip
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.lifecycle.kubeadm_removal.support import kube_vip_pod

NODES = [
    {
        "metadata": {"name": name},
        "status": {"conditions": [{"type": "Ready", "status": "True"}], "nodeInfo": {"osImage": system}},
    }
    for name, system in (("master-1", "Debian"), ("cp-1", "Talos"), ("worker-1", "Talos"))
]


@pytest.fixture
def poll(monkeypatch):
    """Poll with the given pods, ten seconds after the previous poll."""
    probe, clock = kube_vip.KubeVipProbe([NodeRef("cp-1", "10.0.0.31")]), SimpleNamespace(now=0.0)
    monkeypatch.setattr(kube_vip, "time", SimpleNamespace(monotonic=lambda: clock.now))

    async def poll_with(*pods):
        async def get(path):
            return {"items": pods if path.endswith("/pods") else NODES}

        clock.now += 10
        return await probe.poll(SimpleNamespace(get=get))

    return poll_with


async def test_only_a_stable_pod_on_a_talos_control_plane_counts(poll):
    others = kube_vip_pod("master-1"), kube_vip_pod("worker-1")
    for _ in range(2):
        assert (await poll(*others)).seen == "no ready Talos control plane node has a kube-vip pod"
    for _ in range(2):
        assert "CrashLoopBackOff" in (await poll(*others, kube_vip_pod("cp-1", crashes=True))).seen
    for restarts in (1, 2, 3):
        assert await poll(*others, kube_vip_pod("cp-1", restarts=restarts))
    assert await poll(*others, kube_vip_pod("cp-1", restarts=3)) is None


async def test_static_pods_and_kube_vip_for_services_do_not_block(poll):
    assert await poll(kube_vip_pod("master-1", owner="Node"), kube_vip_pod("master-1", feature="svc_enable")) is None
