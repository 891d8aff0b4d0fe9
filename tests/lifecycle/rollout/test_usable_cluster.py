"""A new cluster passes its last gate only if it can run pods, as far as the stack installs what that takes."""

from functools import partial
from unittest.mock import AsyncMock

import pytest
import yaml

from talos_stacks.clients.kubernetes import pods
from talos_stacks.clients.kubernetes.addons import NodeAddons
from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.lifecycle.rollout.usable_cluster import wait_until_usable, warn_unless_usable
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.checkout import ROOT
from tests.components.rollout.support import lab_topology
from tests.documents import document

SCALEWAY = ROOT / "patches/manifests/scaleway"
CONTROLLER = yaml.safe_load((SCALEWAY / "controller.yaml").read_text())
VIP = "192.0.2.200"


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


@pytest.fixture
def memory(empty_memory):
    empty_memory.populate(control_planes=1, workers=1).kubernetes.pods.clear()
    return empty_memory


@pytest.fixture
def manifests(monkeypatch):
    """The objects in the manifests of Talos."""
    objects = []
    monkeypatch.setattr(Client, "manifests", AsyncMock(return_value={"99-own": objects}))
    return objects


async def gate(memory, run=wait_until_usable, vip=None, **stack):
    """Pass the gate, and return its warnings."""
    nodes = [
        {"name": name, "role": machine.role, "address": machine.address, "installDisk": {"serial": "S"}}
        for name, machine in memory.machines.items()
    ]
    network = {"nodes": "192.0.2.0/24", "interface": "e", **({"vip": vip} if vip else {})}
    memory.lines.clear()
    await run(lab_topology(nodes=nodes, network=network, **stack), memory.credentials, memory.wait_options())
    return "\n".join(memory.warnings)


async def failure(memory, **options):
    with pytest.raises(NotReady) as raised:
        await gate(memory, **options)
    return str(raised.value)


def taint(memory, name):
    memory.kubernetes.patch_node(name, {"spec": {"taints": [{"key": UNINITIALIZED, "effect": "NoSchedule"}]}})


def add_failing_pod(memory, name, node, manifest):
    pod = memory.kubernetes.add_pod(name, node, namespace="kube-system")
    pod["spec"] |= manifest["spec"]["template"]["spec"]
    pod["status"]["containerStatuses"] = container(waiting={"reason": "CrashLoopBackOff"})


async def test_every_node_must_register_and_the_endpoint_must_answer(memory, monkeypatch):
    del memory.kubernetes.nodes["w1"]
    error = await failure(memory)
    assert "no Node is registered for w1" in error and "logs kubelet" in error
    assert "no Node is registered for w1" in await gate(memory, warn_unless_usable)
    with monkeypatch.context() as patch:
        patch.setenv(SKIP, "1")
        assert "not waiting for the Nodes" in await gate(memory)

    memory["w1"].config = f"{memory['w1'].active_config}\n---\n{document('KubeNodeConfig', skipNodeRegistration=True)}"
    assert await gate(memory) == ""

    error = await failure(memory, vip=VIP)
    assert f"{VIP}:6443 to answer" in error and "announce the VIP" in error
    for endpoint in (f"https://{VIP}:6443", "https://192.0.2.1:7443"):  # kube-vip may provide it later
        assert "is not verified" in await gate(memory, endpoint=endpoint)


async def test_without_a_cni_a_worker_must_register_only_if_talos_serves_the_endpoint(memory):
    del memory.kubernetes.nodes["w1"]
    memory.kubernetes.set_ready("cp1", False)
    assert "no Node is registered for w1" in await failure(memory)
    # A node that lists no manifests creates no bootstrap-only CNI either, so the gate must not wait for it.
    for run in (wait_until_usable, partial(wait_until_usable, unlisted=[cni()])):
        assert "is not verified" in await gate(memory, run, endpoint=f"https://{VIP}:6443")


async def test_gate_waits_only_for_a_cloud_controller_that_the_manifests_install(memory, manifests):
    taint(memory, "cp1")
    assert "until you install a cloud controller manager" in await gate(memory)
    bootstrap_only = partial(wait_until_usable, unlisted=[CONTROLLER])
    assert "has not initialized cp1; it has no pod" in await failure(memory, run=bootstrap_only)
    manifests.append(CONTROLLER)
    add_failing_pod(memory, "controller-1", "cp1", CONTROLLER)
    error = await failure(memory)
    assert "has not initialized cp1; pod kube-system/controller-1 on cp1 fails" in error
    assert "kubectl -n kube-system logs controller-1" in error
    memory.clock.later(1, memory.kubernetes.nodes["cp1"]["spec"].clear)
    assert await gate(memory) == ""


async def test_gate_waits_for_the_cni_that_the_manifests_install(memory, manifests):
    manifests.append(cni())
    for name in memory.machines:
        memory.kubernetes.set_ready(name, False)
    assert "these Nodes are not ready: cp1 and w1; the CNI has no pod there" in await failure(memory)
    memory.kubernetes.set_ready("cp1", True)
    add_failing_pod(memory, "agent-w1", "w1", cni())
    assert "these Nodes are not ready: w1; pod kube-system/agent-w1 on w1 fails" in await failure(memory)
    memory.clock.later(1, partial(memory.kubernetes.set_ready, "w1", True))
    assert await gate(memory) == ""


def probe_pods(memory):
    return [change.rpartition("probe-")[2] for change in memory.changes if change.startswith("create pods/")]


async def test_pods_on_different_nodes_must_reach_each_other_in_every_attempt(memory):
    memory.workloads.cut = [{"cp1", "w1"}]
    for _ in range(2):
        assert "cp1 cannot reach a pod on w1" in (error := await failure(memory)) and "UDP port 4789" in error
        assert memory.kubernetes.pods == {}
    assert await gate(memory, rollout={"workloadCheck": {"enabled": False}}) == ""
    assert await gate(memory, warn_unless_usable) == ""
    memory.clock.later(1, memory.workloads.cut.clear)
    assert await gate(memory) == ""


async def test_pod_network_of_a_large_cluster_is_probed_on_a_few_nodes(empty_memory):
    empty_memory.populate(control_planes=3, workers=6)
    assert "pod network" not in await gate(empty_memory, endpoint=f"https://{VIP}:6443")
    assert probe_pods(empty_memory) == ["cp1", "cp2", "cp3", "w1", "w2"]


async def test_api_server_that_reaches_no_pod_at_all_proves_nothing(memory):
    memory.workloads.cut = [{"cp1", "w1"}, {"cp1"}]
    assert "cannot check the pod network" in await gate(memory)
