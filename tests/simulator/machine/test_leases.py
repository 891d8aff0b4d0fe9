"""Node Leases, and what a node that is cut off from the control plane still reports."""

import pytest

from talos_stacks.simulator.machine.services import kubelet
from talos_stacks.simulator.machine.services.status import unmet_conditions
from tests.documents import document
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import deletion
from tests.simulator.machine.support import dead_route, kubernetes

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
NO_KUBE_PRISM = deletion("KubePrismConfig")


async def get(lab: Lab, path: str):
    return (await kubernetes(lab, f"{lab.network}.11", path)).json()


async def renewed(lab: Lab, name: str) -> str:
    return (await get(lab, f"{LEASES}/{name}"))["spec"]["renewTime"]


async def wait_for_renewals(lab: Lab, name: str) -> None:
    times = set()

    async def has_renewed() -> bool:
        times.add(await renewed(lab, name))
        return len(times) > 3

    await until(has_renewed, f"{name} to renew its Lease")


async def assert_silent(lab: Lab, name: str) -> None:
    await wait_for_renewals(lab, "cp1")
    last = await renewed(lab, name)
    await wait_for_renewals(lab, "cp1")
    assert await renewed(lab, name) == last


async def ready(lab: Lab, name: str) -> str:
    return (await get(lab, f"/api/v1/nodes/{name}"))["status"]["conditions"][0]["status"]


async def configure(lab: Lab, name: str, *patches: str) -> None:
    role = "worker" if name == "w1" else "controlplane"
    await lab.apply(lab.named(name), lab.configuration(name, role, *patches, vip=True))


async def test_every_node_has_a_lease(cluster: Lab) -> None:
    assert [lease["metadata"]["name"] for lease in (await get(cluster, LEASES))["items"]] == ["cp1", "cp2", "cp3", "w1"]
    assert (await get(cluster, f"{LEASES}/w9"))["code"] == 404


@pytest.mark.parametrize("name", ["w1", "cp3"])
async def test_only_the_lease_shows_a_cut_until_the_grace_period_ends(cluster: Lab, monkeypatch, name: str) -> None:
    monkeypatch.setattr(kubelet, "_SHORTEST_GRACE_PERIOD", 600)
    await configure(cluster, name, dead_route(cluster, "0/28"))
    await assert_silent(cluster, name)
    assert await ready(cluster, name) == "True"
    monkeypatch.setattr(kubelet, "_SHORTEST_GRACE_PERIOD", 0)
    assert await ready(cluster, name) == "Unknown"
    assert await cluster.is_reachable(cluster.named(name))
    assert unmet_conditions(cluster.named(name).session) == ()
    await configure(cluster, name)
    await wait_for_renewals(cluster, name)
    assert await ready(cluster, name) == "True"


async def test_only_kube_prism_survives_the_loss_of_the_endpoint(cluster: Lab) -> None:
    await configure(cluster, "w1", dead_route(cluster, "5/32"))
    await wait_for_renewals(cluster, "w1")
    await configure(cluster, "w1", dead_route(cluster, "5/32"), NO_KUBE_PRISM)
    await assert_silent(cluster, "w1")
    await configure(cluster, "w1")
    await wait_for_renewals(cluster, "w1")


async def test_worker_needs_a_route_back_from_one_control_plane(cluster: Lab) -> None:
    for name in ("cp1", "cp2", "cp3"):
        await wait_for_renewals(cluster, "w1")
        await configure(cluster, name, dead_route(cluster, "21/32"))
    await assert_silent(cluster, "w1")
    await configure(cluster, "cp2")
    await wait_for_renewals(cluster, "w1")


@pytest.mark.parametrize(("name", "unmet"), [("cp2", {"staticPods": "kube-system/helper-cp2 not ready"}), ("w1", {})])
async def test_unready_static_pod_counts_only_on_a_control_plane(cluster: Lab, name: str, unmet: dict) -> None:
    pod = {"metadata": {"name": "helper", "namespace": "kube-system"}}
    await configure(cluster, name, document("KubeStaticPodConfig", name="helper", pod=pod))
    session = cluster.named(name).session
    await until(lambda: session.user_pods.started, "the pod")
    cluster.faults.set(name, "static-pod-unready")
    assert dict(unmet_conditions(session)) == unmet
    assert await ready(cluster, name) == "True"


async def test_lease_outlives_its_kubelet_but_not_its_node(cluster: Lab) -> None:
    await cluster.named("w1").power_off()
    await assert_silent(cluster, "w1")
    await cluster.named("cp1").session.kubeapi.nodes.delete("w1")
    assert (await get(cluster, f"{LEASES}/w1"))["code"] == 404
