"""A new cluster passes its last gate only if it can run pods, as far as the stack installs what that takes."""

import uuid
from functools import partial

import pytest
import yaml

from talos_stacks.clients.kubernetes import pods
from talos_stacks.clients.kubernetes.addons import NodeAddons
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.usable_cluster import wait_until_usable, warn_unless_usable
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.checkout import ROOT
from tests.components.rollout.support import lab_topology
from tests.documents import document
from tests.simulator.machine.lab import etcd, running, until
from tests.simulator.machine.patches import NO_CNI

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("kubernetes")]

SCALEWAY = ROOT / "patches/manifests/scaleway"
CONTROLLER = yaml.safe_load((SCALEWAY / "controller.yaml").read_text())
CLOUD = "cluster: {externalCloudProvider: {enabled: true}}"
OCTETS = {"cp1": 11, "w1": 21}


def workload(image, kind="DaemonSet", **spec):
    pod = {"containers": [{"name": "main", "image": image}], **spec}
    template = {"metadata": {"labels": {"app": "a"}}, "spec": pod}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": "agent", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": {"app": "a"}}, "template": template},
    }


def cni(image="quay.io/cilium/cilium:v1", **spec):
    volumes = [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}]
    return workload(image, volumes=volumes, hostNetwork=True, tolerations=[{"operator": "Exists"}], **spec)


OPENSTACK = workload("registry.k8s.io/provider-os/openstack-cloud-controller-manager:v1", hostNetwork=True)


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([], NodeAddons(False, False)),
        ([cni()], NodeAddons(True, False)),
        ([cni("ghcr.io/k8snetworkplumbingwg/multus-cni:v4")], NodeAddons(False, False)),
        ([{"apiVersion": "operator.tigera.io/v1", "kind": "Installation"}], NodeAddons(True, False)),
        ([CONTROLLER], NodeAddons(False, True)),
        ([OPENSTACK], NodeAddons(False, False)),  # It cannot start before the user installs a CNI.
        ([OPENSTACK, cni()], NodeAddons(True, True)),
        ([workload("ghcr.io/kube-vip/kube-vip-cloud-provider:v0", "Deployment"), cni()], NodeAddons(True, False)),
    ],
)
def test_addons_are_recognized_in_manifests(objects, expected):
    assert NodeAddons.of(objects) == expected


def container(**state):
    return [{"name": "main", "state": state}]


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({}, "is Pending"),
        (
            {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/2"}]},
            "is not scheduled: Unschedulable (0/2)",
        ),
        ({"phase": "Pending", "containerStatuses": container(waiting={"reason": "ContainerCreating"})}, "is Pending"),
        (
            {"initContainerStatuses": container(waiting={"reason": "ImagePullBackOff", "message": "no\nimage"})},
            "fails: container main: ImagePullBackOff (no image)",
        ),
        ({"containerStatuses": container(terminated={"exitCode": 1})}, "fails: container main exited with code 1"),
        (
            {"phase": "Running", "initContainerStatuses": container(terminated={"exitCode": 0})},
            "is running but not ready",
        ),
    ],
)
def test_pod_is_described_by_its_state(status, expected):
    pod = {"metadata": {"namespace": "a", "name": "b"}, "status": status}
    assert pods.describe(pod) == f"pod a/b {expected}"


class Cluster:
    def __init__(self, lab):
        self.lab = lab
        self.lines = []

    async def start(self, *patches, worker=(), **hardware):
        for name, octet in OCTETS.items():
            await self.lab.in_maintenance(name, octet, **hardware)
        await self.configure("cp1", *patches)
        await self.configure("w1", *worker)
        await self.lab.bootstrap(self.lab.named("cp1"))
        await until(lambda: self.lab.events("kubelet-joined", "cp1"), "the control plane's Node")

    async def configure(self, name, *patches):
        role = "worker" if name == "w1" else "controlplane"
        await self.lab.apply(self.lab.named(name), self.lab.configuration(name, role, *patches))

    async def install(self, *objects):
        manifests = [
            document("KubeInlineManifestConfig", name=f"m{index}", manifest=yaml.dump(item))
            for index, item in enumerate(objects)
        ]
        await self.configure("cp1", NO_CNI, CLOUD, *manifests)
        session = self.lab.named("cp1").session
        await until(lambda: len(session.extra_manifests.loaded) == len(objects), "the manifests to be loaded")

    async def gate(self, timeout=60, vip=None, run=wait_until_usable, **stack):
        network = self.lab.network
        roles = {"cp1": "controlplane", "w1": "worker"}
        nodes = [
            {"name": name, "role": roles[name], "address": f"{network}.{octet}", "installDisk": {"serial": "S"}}
            for name, octet in OCTETS.items()
        ]
        settings = {"nodes": f"{network}.0/24", "interface": "e", **({"vip": vip} if vip else {})}
        topology = lab_topology(nodes=nodes, network=settings, **stack)
        self.lines.clear()
        options = WaitOptions(timeout=timeout, report=self.lines.append)
        await run(topology, self.lab.credentials(), options)

    async def fails_with(self, text, **stack):
        """Return the gate's error, once that has the text."""

        async def error():
            with pytest.raises(NotReady) as raised:
                await self.gate(timeout=1, **stack)
            return str(raised.value) if text in str(raised.value) else None

        return await until(error, text)

    def has_warned(self, text):
        return any(text in line for line in self.lines)


@pytest.fixture
async def cluster(tmp_path):
    async for lab in running(tmp_path, etcd()):
        yield Cluster(lab)


async def test_every_node_must_register_and_the_endpoint_must_answer(cluster, monkeypatch):
    await cluster.start(worker=['cluster: {token: "abcdef.0123456789abcdef"}'])
    assert "logs kubelet" in await cluster.fails_with("no Node is registered for w1")
    await cluster.gate(run=warn_unless_usable)
    assert cluster.has_warned("no Node is registered for w1")
    with monkeypatch.context() as patch:
        patch.setenv(SKIP, "1")
        await cluster.gate()
        assert cluster.has_warned("not waiting for the Nodes")

    await cluster.configure("w1", document("KubeNodeConfig", skipNodeRegistration=True))
    await cluster.gate()
    assert not cluster.has_warned("not verified")

    assert "announce the VIP" in await cluster.fails_with(f"{cluster.lab.vip}:6443 to answer", vip=cluster.lab.vip)
    for endpoint in (f"https://{cluster.lab.vip}:6443", "https://localhost:1"):  # kube-vip may provide it later
        await cluster.gate(endpoint=endpoint)
        assert cluster.has_warned("is not verified")


async def test_without_a_cni_a_worker_must_register_only_if_talos_serves_the_endpoint(cluster):
    await cluster.start(NO_CNI, worker=['cluster: {token: "abcdef.0123456789abcdef"}'])
    await cluster.fails_with("no Node is registered for w1")
    # Without a real Kubernetes, a bootstrap-only CNI is not created, so the gate must not wait for it.
    bootstrap_only = partial(wait_until_usable, unlisted=[cni()])
    await cluster.gate(endpoint=f"https://{cluster.lab.vip}:6443", run=bootstrap_only)
    await cluster.gate(endpoint=f"https://{cluster.lab.vip}:6443")
    assert cluster.has_warned("is not verified")


@pytest.mark.needs("kubernetes")
async def test_real_kubernetes_waits_for_what_the_manifests_install(cluster):
    lab = cluster.lab
    lab.use_real_kubernetes()
    await cluster.start(NO_CNI, CLOUD, worker=[CLOUD], platform="scaleway", zone="fr-par-1")
    await cluster.gate()
    assert cluster.has_warned("until you install a cloud controller manager")

    bootstrap_only = partial(wait_until_usable, unlisted=[CONTROLLER, cni()])
    await cluster.fails_with("the cloud controller manager has not initialized", run=bootstrap_only)

    controller = [CONTROLLER, *yaml.safe_load_all((SCALEWAY / "rights.yaml").read_text())]
    await cluster.install(*controller, cni(nodeSelector={"kubernetes.io/hostname": "cp1"}))
    error = await cluster.fails_with("pod kube-system/scaleway-cloud-controller-manager-")
    assert "has not initialized cp1" in error
    assert "kubectl -n kube-system logs scaleway-cloud-controller-manager-" in error

    async with any_api([NodeRef("cp1", f"{lab.network}.11")], lab.credentials()) as api:
        key = {"SCW_ACCESS_KEY": "SCW" + "X" * 17, "SCW_SECRET_KEY": str(uuid.uuid4()), "SCW_DEFAULT_REGION": "fr-par"}
        secret = {"metadata": {"name": "scaleway-secret"}, "stringData": key}
        await api.post("/api/v1/namespaces/kube-system/secrets", secret)
        await cluster.fails_with("these Nodes are not ready: w1; the CNI has no pod there")
        everywhere = {"spec": {"template": {"spec": {"nodeSelector": None}}}}
        await api.merge("/apis/apps/v1/namespaces/kube-system/daemonsets/agent", everywhere)
    await cluster.gate()
    assert not cluster.has_warned("until you install")
