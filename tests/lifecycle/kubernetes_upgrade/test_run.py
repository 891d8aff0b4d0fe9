"""Upgrading Kubernetes: the order, the checks before and between the steps, and resuming after an interruption."""

import asyncio
import re
from contextlib import AsyncExitStack
from functools import partial
from unittest.mock import AsyncMock

import pytest
import yaml

from talos_stacks.clients import kubernetes
from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.clients.talos.machine_config import CONTROL_PLANE, images, tag
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin import refresh
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.lifecycle.kubernetes_upgrade.run import upgrade_kubernetes
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages, changed
from talos_stacks.lifecycle.locks import request_pause
from talos_stacks.lifecycle.node.config_trial import mark_as_tried
from talos_stacks.lifecycle.rollout.order import RolloutOrder, TimeLimitReached
from talos_stacks.lifecycle.rotation.apply import ConfigUpdater
from talos_stacks.machinery import generate_secrets
from talos_stacks.state.differences import Group
from tests.clients.kubernetes.server import node
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.machine import KUBERNETES

pytestmark = pytest.mark.slow

OLD, NEW = KUBERNETES, "v1.36.3"
ORDER = [
    *((component.name, node) for component in CONTROL_PLANE for node in ("cp1", "cp2")),
    *(("kubelet", name) for name in ("cp1", "cp2", "w1")),
]


def configure(machine, version, **kubelet):
    config = yaml.safe_load(machine.active_config)
    config["machine"]["kubelet"] = {"image": f"ghcr.io/siderolabs/kubelet:{version}", **kubelet}
    for component in CONTROL_PLANE if machine.is_control_plane else ():
        config["cluster"][component.path[1]] = {"image": f"registry.k8s.io/{component.name}:{version}"}
    machine.activate(yaml.safe_dump(config))


@pytest.fixture
def memory(empty_memory):
    for machine in empty_memory.populate(control_planes=2, workers=1).machines.values():
        configure(machine, OLD)
    return empty_memory


@pytest.fixture
def applied(memory):
    """The component and the node of each apply."""
    changes, apply = [], memory.handlers["ApplyConfiguration"]

    def record(machine, request):
        before, after = images(machine.config), images(request.data.decode())
        changes.append((*(name for name in after if after[name] != before[name]), machine.name))
        return apply(machine, request)

    memory.handlers["ApplyConfiguration"] = record
    return changes


def target(memory, version=NEW, **fields):
    def member(machine):
        wanted = {name: image.replace(tag(image), version) for name, image in images(machine.config).items()}
        return NodeImages(machine.ref, machine.is_control_plane, wanted)

    return KubernetesTarget(version, tuple(map(member, memory.machines.values())), 4, cluster_exists=True, **fields)


async def upgrade(memory, version=NEW, *, adopt=False, **fields):
    await upgrade_kubernetes(target(memory, version, **fields), memory.credentials, memory.report, adopt=adopt)


async def rejection(memory, version=NEW):
    with pytest.raises(OperationError) as raised:
        await upgrade(memory, version)
    assert memory.changes == []
    return str(raised.value)


async def test_each_component_changes_once_control_planes_first(memory, applied):
    """A Node that the operator has cordoned is upgraded too, and stays cordoned. A pause repeats nothing."""
    memory.kubernetes.cordon("w1")
    memory.vip, holders = "cp1", []
    memory.before("ApplyConfiguration", lambda: holders.append(memory.vip), times=2)
    with request_pause(memory.credentials), pytest.raises(TimeLimitReached, match="cp1, cp2 and w1"):
        await upgrade(memory)
    assert applied == ORDER[:-3]
    for adopt in (True, False):
        await upgrade(memory, adopt=adopt)
        assert applied == ORDER
    assert holders == ["cp2", "cp1"], "no API server restarts while it has the VIP"
    assert memory.kubernetes.cordoned == ["w1"]
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in memory.kubernetes.nodes.values()} == {NEW}


async def test_upgrade_that_is_killed_after_every_apply_repeats_none(memory, applied):
    memory.max_calls = 20_000
    for _ in ORDER:
        task = asyncio.create_task(upgrade(memory))
        memory.after("ApplyConfiguration", task.cancel)
        with pytest.raises(asyncio.CancelledError):
            await task
    await upgrade(memory)
    assert applied == ORDER


async def test_kubelets_change_in_batches_after_the_first_has_soaked(memory):
    configure(memory.add("w2", "worker"), OLD)
    groups = (Group(dict.fromkeys(("cp2", "cp1"), "a")), Group(dict.fromkeys(("w1", "w2"), "a"), limit=2))
    order = RolloutOrder(groups, soak=1)
    assert KubernetesTarget.of(target(memory, order=order).properties()) == target(memory, order=order)
    await upgrade(memory, order=order)
    lines = (line for line in memory.lines if "next: " in line or "passed" in line)
    steps = [re.sub(r" \(.*\)| v1.*|next: ", "", line) for line in lines]
    assert steps[:3] == ["cp1: kube-apiserver", "cp1: passed its soak", "cp2: kube-apiserver"]
    assert steps[-5:-2] == ["cp2: kubelet", "cp2: passed its soak", "cp1: kubelet"]
    assert sorted(steps[-2:]) == ["w1: kubelet", "w2: kubelet"]


async def test_adopted_cluster_that_is_up_to_date_is_not_checked(memory):
    memory.kubernetes.set_ready("w1", False)
    await upgrade(memory, OLD, adopt=True)
    assert {call.name for call in memory.calls}.isdisjoint({"readyz", "ApplyConfiguration"})


async def test_node_in_maintenance_mode_is_left_out(memory, applied):
    memory["w1"].enter_maintenance()
    await upgrade(memory)
    assert applied == ORDER[:-1]


async def test_skipping_a_minor_version_is_rejected(memory):
    configure(memory["cp1"], "v1.34.1")
    assert f"cannot change kube-apiserver to {NEW}: cannot skip a minor version" in await rejection(memory)


async def test_version_that_the_nodes_talos_does_not_support_is_rejected(memory):
    memory["w1"].version = "v1.12.4"
    assert re.search(r"w1 \(.*\): Talos v1.12.4 only supports .*; upgrade Talos first", await rejection(memory))


async def test_removed_feature_gate_is_named_with_its_path(memory):
    configure(memory["w1"], OLD, extraArgs={"feature-gates": "SizeMemoryBackedVolumes=true"})
    removed = "Kubernetes v1.35 removed the feature gate SizeMemoryBackedVolumes, so kubelet would not start"
    assert re.search(rf"w1 \(.*\): machine.kubelet.extraArgs.feature-gates: {removed}", await rejection(memory))


async def test_staged_config_is_not_overwritten(memory):
    memory["w1"].staged_config = f"{memory['w1'].config}# staged\n"
    assert re.search(r"w1 \(.*\): a machine config is staged for the next reboot", await rejection(memory))


@pytest.mark.parametrize("name", ["cp2", "w1"])
async def test_unhealthy_node_stops_the_upgrade_before_any_change(memory, name):
    memory[name].services["kubelet"] = ("Running", False, "it hangs")
    assert re.search(rf"{name} \(.*\): .*kubelet", await rejection(memory))


async def test_node_that_is_not_ready_or_not_registered_stops_the_upgrade_before_any_change(memory):
    memory.kubernetes.set_ready("w1", False)
    assert "its Node is not ready; see `kubectl describe node w1`" in await rejection(memory)
    del memory.kubernetes.nodes["w1"]
    assert "its Node is not registered; see `kubectl get nodes`" in await rejection(memory)


@pytest.fixture
def no_removed_apis(monkeypatch):
    for name in ("requested_removed_apis", "stored_removed_resources"):
        monkeypatch.setattr(f"talos_stacks.lifecycle.kubernetes_upgrade.run.{name}", AsyncMock(return_value=[]))


def add_other_node(memory, kubelet):
    other = memory.kubernetes.nodes["scaled"] = node("scaled", "192.0.2.200")
    other["status"]["nodeInfo"]["kubeletVersion"] = kubelet
    return other


@pytest.mark.usefixtures("no_removed_apis")
async def test_kubelet_outside_the_stack_that_would_be_too_old_stops_the_upgrade_until_it_is_replaced(memory):
    add_other_node(memory, "v1.32.4")
    for machine in memory.machines.values():
        configure(machine, "v1.35.4")
    for _ in range(2):
        assert "scaled (v1.32.4): Kubernetes v1.36 supports only kubelets from v1.33 on" in await rejection(memory)
    other = add_other_node(memory, "v1.33.0")
    before = repr(other)
    await upgrade(memory)
    assert NEW in memory["w1"].config and repr(memory.kubernetes.nodes["scaled"]) == before


@pytest.mark.usefixtures("no_removed_apis")
async def test_old_kubelet_outside_the_stack_stops_no_upgrade_whose_api_servers_have_the_minor_version(memory):
    add_other_node(memory, "v1.29.0")
    configure(memory["w1"], "v1.35.4")
    await upgrade(memory)
    assert NEW in memory["w1"].config


async def test_all_unreachable_nodes_are_named_before_any_change(memory):
    for name in ("cp2", "w1"):
        memory[name].power_off()
    error = await rejection(memory)
    assert "cp2 (" in error and "w1 (" in error


async def test_removed_apis_in_use_fail_before_any_change(memory, monkeypatch):
    metric = 'apiserver_requested_deprecated_apis{{group="a.k8s.io",removed_release="{}",resource="{}",version="v1"}} 1'
    metrics = f"{metric.format('1.36', 'going')}\n{metric.format('1.38', 'staying')}\n"
    text = kubernetes.Client.text

    async def with_metrics(client, path):
        return metrics if path == "/metrics" else await text(client, path)

    monkeypatch.setattr(kubernetes.Client, "text", with_metrics)
    stored = AsyncMock(return_value=["kept of b.k8s.io/v1"])
    monkeypatch.setattr("talos_stacks.lifecycle.kubernetes_upgrade.run.stored_removed_resources", stored)
    configure(memory["w1"], "v1.35.4")
    assert [line.partition("; ")[0] for line in (await rejection(memory)).splitlines()] == [
        "going of a.k8s.io/v1: clients still request this API, which Kubernetes 1.36 removes",
        f"kept of b.k8s.io/v1: objects exist that Kubernetes {NEW} cannot read",
        "nothing was upgraded",
    ]


async def test_missing_image_fails_before_any_change(memory):
    memory.missing_tags.add(NEW)
    assert re.search(rf"w1 \(.*\): cannot pull ghcr.io/siderolabs/kubelet:{NEW}: ", await rejection(memory))


async def test_pull_that_hangs_names_the_registry(memory):
    memory.hang("*Pull w1")
    assert re.search(r"w1 \(.*\): cannot pull .* timed out, .* can reach ghcr\.io", await rejection(memory))


async def test_kubelet_is_kept_if_its_deleted_image_cannot_be_pulled(memory, applied):
    memory.after("ApplyConfiguration", partial(memory.missing_tags.add, NEW))
    with pytest.raises(OperationError, match=r"cp1 \(.*\): cannot pull .*/kubelet:.*; its kubelet is unchanged"):
        await upgrade(memory)
    assert applied == ORDER[:-3]


async def test_api_server_that_does_not_return_stops_the_upgrade(memory, applied):
    memory.defects.api_server.add(f"kube-apiserver:{NEW}")
    with pytest.raises(OperationError, match=rf"cp1 \(.*\): waited .* for kube-apiserver {NEW}"):
        await upgrade(memory)
    assert applied == ORDER[:1]


async def test_control_plane_does_not_change_while_another_api_server_is_down(memory):
    memory.after("*Pull w1", partial(setattr, memory["cp2"], "is_api_ready", False))
    await rejection(memory)


async def test_next_kubelet_waits_until_the_node_reports_the_new_version(memory, applied):
    info = memory.kubernetes.nodes["cp1"]["status"]["nodeInfo"]
    memory.after("ApplyConfiguration cp1", partial(info.update, kubeletVersion=OLD), times=ALWAYS)
    with pytest.raises(OperationError, match=f"its Node reports {OLD}"):
        await upgrade(memory)
    assert applied == ORDER[:-2]


async def test_rejected_config_is_not_applied_again(memory):
    memory.fail("ApplyConfiguration", RpcError(Code.INVALID_ARGUMENT, "the image is invalid"))
    assert "the image is invalid" in await rejection(memory)
    assert len(memory.requests("ApplyConfiguration")) == 1


@pytest.mark.parametrize("operation", ["upgrade", "rotation"])
async def test_write_waits_for_the_trial_of_an_interrupted_update(memory, operation):
    async def rotate():
        async with AsyncExitStack() as stack:
            updater = ConfigUpdater([generate_secrets("v1.6").os], (), memory.wait_options())
            await updater.connect(stack)
            await updater.apply_change(memory["w1"].ref, lambda text: f"{text}\n", "")

    memory["w1"].config = mark_as_tried(memory["w1"].config, 600)
    with pytest.raises((OperationError, NotReady), match="for Talos to revert"):
        await (upgrade(memory) if operation == "upgrade" else rotate())
    assert memory.changes == []


async def test_refresh_detects_drift_and_keeps_the_stored_images_of_a_dead_node(memory):
    state = target(memory, OLD).properties()

    async def drift(stored=()):
        call = Call(lambda: memory.credentials, memory.report)
        return changed(state | {"nodes": await refresh.kubernetes(state | {"outputs": {"nodes": stored}}, call)}, state)

    assert await drift() == []
    configure(memory["w1"], NEW)
    assert await drift() == ["nodes"]
    memory["w1"].power_off()
    assert await drift() == []
    assert await drift([{"node": "w1", "images": {"kubelet": "k:by-hand"}}]) == ["nodes"]
