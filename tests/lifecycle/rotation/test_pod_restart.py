"""The restart of the pods that have read the old Kubernetes CA, against the cluster in memory."""

from datetime import UTC, datetime

import pytest
import yaml

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.rotation.ca import rotate
from talos_stacks.lifecycle.rotation.pod_restart import RESTARTED_FOR, ROOT_CA, PodRestart
from talos_stacks.lifecycle.rotation.steps import CaHistory
from talos_stacks.lifecycle.workload.spec import SKIP, WorkloadCheck
from talos_stacks.machinery.pki import generate_kubernetes_ca, generate_talos_ca
from talos_stacks.machinery.secrets import encode_pem
from tests.components.rollout.memory_stack import config_of

TOKEN = {"name": "token", "hostPath": {}, "projected": {"sources": [{"configMap": {"name": ROOT_CA}}]}}
BEFORE, PUBLISHED, AFTER = (f"2026-01-01T00:00:0{second}Z" for second in range(3))


class Cluster:
    """Workloads whose pods mount the CA. The pods that exist at `publish` are older than the new one."""

    def __init__(self, memory):
        self.memory = memory
        self._namespaces = set()
        self._now = BEFORE
        add_pod = memory.kubernetes.add_pod
        memory.kubernetes.add_pod = lambda *args, **more: add_pod(*args, creationTimestamp=self._now, **more)

    def add(self, name, kind="Deployment", replicas=2, namespace="default", **spec):
        self._namespaces.add(namespace)
        spec = {"volumes": [TOKEN], "one_per_node": False, **spec}
        return self.memory.workloads.add(name, kind, replicas, namespace=namespace, **spec)

    def publish(self, ca="new"):
        self._now = AFTER
        for namespace in self._namespaces:
            times = {"creationTimestamp": "2025-01-01T00:00:00Z", "managedFields": [{"time": PUBLISHED}]}
            item = {"metadata": {"name": ROOT_CA, "namespace": namespace, **times}, "data": {"ca.crt": ca}}
            self.memory.kubernetes.objects["configmaps"][namespace] = item

    def old_pods(self, controller):
        pods = self.memory.workloads.pods_of(controller)
        return [pod for pod in pods if pod["metadata"]["creationTimestamp"] == BEFORE]

    @property
    def evicted(self):
        """The workload of each evicted pod."""
        return [change.split()[1].split("-")[0] for change in self.memory.changes if change.startswith("evict")]

    async def restart(self, **check):
        memory = self.memory
        async with memory.client_pool() as client_pool:
            wait_options = memory.wait_options(timeout=30)
            await PodRestart("new", memory.control_planes, client_pool, wait_options, WorkloadCheck(**check)).run()


@pytest.fixture
def cluster(memory, monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)
    memory.workloads.start_seconds = 5
    return Cluster(memory)


async def test_network_and_dns_restart_first_and_each_workload_keeps_all_pods_but_one(cluster, memory):
    cluster.add("osd", replicas=1)["metadata"]["ownerReferences"] = [{"kind": "CephCluster"}]
    shop = cluster.add("shop", "StatefulSet", 3)
    cluster.add("dns", namespace="kube-system")
    cluster.add("cni", "DaemonSet", hostNetwork=True)
    cluster.add("plain", volumes=[])
    cluster.publish()
    ready = []
    memory.after("evict", lambda: ready.append(len(memory.workloads.ready_on(shop))), times=8)
    await cluster.restart()
    assert cluster.evicted == ["cni", "cni", "dns", "dns", "shop", "shop", "shop", "osd"]
    assert min(ready) == 2 and len(memory.workloads.ready_on(shop)) == 3
    assert not any(change.startswith("patch") for change in memory.changes) and memory.warnings == []
    await cluster.restart()
    assert len(cluster.evicted) == 8


async def test_no_pod_restarts_before_its_namespace_has_the_new_ca(cluster, memory):
    cluster.add("shop")
    cluster.publish("old")
    with pytest.raises(NotReady, match=f"{ROOT_CA} lacks it in default"):
        await cluster.restart()
    assert memory.changes == []


async def test_single_pod_is_replaced_by_its_deployment_unless_it_needs_a_port_of_the_host(cluster, memory):
    web = cluster.add("web", replicas=1)
    cluster.add("proxy", replicas=1, containers=[{"ports": [{"hostPort": 80}]}])
    cluster.publish()
    memory.after("patch", lambda: web.update(memory.kubernetes.objects["deployments"]["web"]))
    await cluster.restart()
    assert cluster.evicted == ["proxy"] and cluster.old_pods(web) == []
    assert RESTARTED_FOR in web["spec"]["template"]["metadata"]["annotations"]


async def test_replacement_that_fails_stops_every_attempt_until_it_is_repaired(cluster, memory):
    cni, shop = cluster.add("cni", "DaemonSet", hostNetwork=True), cluster.add("shop")
    cluster.publish()
    memory.workloads.crashes = lambda pod, _: pod["metadata"]["creationTimestamp"] == AFTER
    for _ in range(2):
        with pytest.raises(OperationError, match=r"DaemonSet default/cni to restart.*CrashLoopBackOff"):
            await cluster.restart()
        assert cluster.evicted == ["cni"]
    memory.workloads.crashes = lambda *_: False
    await cluster.restart()
    assert cluster.evicted == ["cni", "cni", "shop", "shop"] and cluster.old_pods(cni) == cluster.old_pods(shop) == []


async def test_budget_stops_the_restart_unless_its_namespace_is_excluded(cluster, memory):
    memory.kubernetes.protected |= {pod["metadata"]["name"] for pod in cluster.old_pods(cluster.add("shop"))}
    cluster.publish()
    with pytest.raises(OperationError, match="disruption budget"):
        await cluster.restart()
    await cluster.restart(excluded_namespaces=("default",))
    assert "pod default/shop-" in memory.warnings[-1]


async def test_workload_that_was_down_and_a_dead_node_do_not_stop_the_restart(cluster, memory):
    broken, cni = cluster.add("broken", replicas=1), cluster.add("cni", "DaemonSet", hostNetwork=True)
    memory.workloads.crashes = lambda pod, _: pod["metadata"]["labels"]["app"] == "broken"
    memory["w2"].power_off()
    memory.kubernetes.set_ready("w2", "Unknown")
    cluster.publish()
    await cluster.restart()
    assert [pod["spec"]["nodeName"] for pod in cluster.old_pods(cni)] == ["w2"] and cluster.old_pods(broken) == []


async def test_pods_of_an_operators_own_kind_are_only_named(cluster, memory):
    cluster.add("db", "Database")
    cluster.publish()
    await cluster.restart()
    (warning,) = memory.warnings
    assert cluster.evicted == [] and "pod default/db-" in warning


async def test_pod_that_stays_unready_gets_the_hint_to_reboot_its_node(cluster, memory):
    dns = cluster.add("dns", replicas=1, hostNetwork=True)
    cluster.publish()
    memory.workloads.crashes = lambda pod, _: pod["metadata"]["creationTimestamp"] == AFTER
    with pytest.raises(OperationError) as caught:
        await cluster.restart()
    (pod,) = memory.workloads.pods_of(dns)
    assert f"`talos-stacks reboot {pod['spec']['nodeName']}`" in str(caught.value)


@pytest.mark.parametrize(
    ("versions", "has_switched"),
    [(["v1.14.9"] * 3, True), (["v1.15.0", "v1.14.9", "v1.15.0"], True), (["v1.15.0"] * 3, False)],
)
async def test_rotation_restarts_the_pods_once_as_soon_as_they_can_get_the_new_ca(
    cluster, memory, versions, has_switched
):
    for node, version in zip(memory.control_planes, versions, strict=True):
        memory[node.name].version = version
    now = datetime.now(UTC)
    old, new = generate_kubernetes_ca(now), generate_kubernetes_ca(now)
    for machine in memory.machines.values():
        document = next(yaml.safe_load_all(config_of(machine.role)))
        document["cluster"]["ca"] = {"crt": encode_pem(old.crt), "key": ""}
        machine.config = yaml.safe_dump(document)
        memory.kubernetes.register(machine)
    shop = cluster.add("shop", replicas=1, hostNetwork=True)
    cluster.publish(new.crt)
    seen = []
    machines = memory["cp3"], memory["w1"]
    memory.before("evict", lambda: seen.extend(yaml.safe_load(machine.config)["cluster"] for machine in machines))
    history = CaHistory((generate_talos_ca(now),), (old, new))
    await rotate(history, (), memory.control_planes, memory.workers, 60, memory.report)
    trusts = [(settings["ca"]["crt"], settings["acceptedCAs"][0]["crt"]) for settings in seen]
    accepts = (encode_pem(old.crt), encode_pem(new.crt))
    assert trusts == [accepts[::-1] if has_switched else accepts, accepts]
    memory.workloads.pods_of(shop)[0]["metadata"]["creationTimestamp"] = BEFORE
    await rotate(history, (), memory.control_planes, memory.workers, 60, memory.report)
    assert cluster.evicted == ["shop"]
