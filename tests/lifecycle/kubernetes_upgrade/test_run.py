"""Upgrading Kubernetes on a simulated cluster: order, preflight checks, and resuming after an interruption."""

import re
from collections import Counter
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from typing import Any
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients import kubernetes, talos
from talos_stacks.clients.talos.machine_config import CONTROL_PLANE
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin import refresh
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages, changed
from talos_stacks.lifecycle.locks import request_pause
from talos_stacks.lifecycle.node.config_trial import mark_as_tried
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.order import RolloutOrder, TimeLimitReached
from talos_stacks.lifecycle.rotation.apply import ConfigUpdater
from talos_stacks.machinery.releases.compatibility import DEFAULT_KUBERNETES
from talos_stacks.state.differences import Group
from tests.documents import document
from tests.lifecycle.kubernetes_upgrade.support import MACHINES, PLANES, KubernetesUpgrade, api
from tests.lifecycle.stuck import stuck_on
from tests.simulator.machine.lab import Lab, cancel_when, until
from tests.simulator.machine.support import SYSCTL

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]

MINOR = DEFAULT_KUBERNETES.minor
ORDER = [
    *((component.name, node) for component in CONTROL_PLANE for node in PLANES),
    *(("kubelet", name) for name in MACHINES),
]
"""The expected order: each control plane component on all control planes, then the kubelets."""


def is_running(lab: Lab, name: str) -> bool:
    session = lab.named(name).session
    return session is not None and session.kubelet.joined and (session.kubeapi is None or session.kubeapi.running)


def restarts_with_vip(lab: Lab) -> list[bool]:
    """For each restart of an API server, whether its machine held the VIP."""
    kinds = ("vip-taken", "vip-released", "apiserver-restart")
    holders, restarts = set(), []
    for event in sorted((event for kind in kinds for event in lab.events(kind)), key=lambda event: event["n"]):
        if event["event"] == "vip-taken":
            holders.add(event["machine"])
        elif event["event"] == "vip-released":
            holders.discard(event["machine"])
        else:
            restarts.append(event["machine"] in holders)
    assert lab.events("vip-taken")  # It may have no holder right now, because the kubelets restart last.
    return restarts


async def test_each_component_changes_once_control_planes_first(cluster: Lab) -> None:
    """A Node that the operator has cordoned is upgraded too, and stays cordoned. A pause repeats nothing."""
    upgrade, nodes = KubernetesUpgrade(cluster), (await api(cluster)).nodes
    await nodes.patch("w1", {"spec": {"unschedulable": True}})
    with request_pause(cluster.credentials()), pytest.raises(TimeLimitReached, match="cp1, cp2, cp3 and w1"):
        await upgrade.run()
    assert upgrade.changes == ORDER[: -len(MACHINES)]
    await upgrade.run()
    assert (await (await api(cluster)).nodes.one("w1") or {})["spec"]["unschedulable"]
    assert upgrade.changes == ORDER
    assert restarts_with_vip(cluster) == [False] * len(PLANES)
    assert upgrade.running() == {upgrade.version}
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in await (await api(cluster)).nodes.list_all()} == {
        upgrade.version
    }


async def test_kubelets_change_in_batches_after_the_first_has_soaked(cluster: Lab) -> None:
    """The lab has one worker, so a control plane's kubelet shares its batch."""
    upgrade = KubernetesUpgrade(cluster)
    groups = (Group(dict.fromkeys(("cp2", "cp1"), "a")), Group(dict.fromkeys(("w1", "cp3"), "a"), limit=2))
    upgrade.kubernetes = replace(upgrade.kubernetes, order=RolloutOrder(groups, soak=1))
    assert KubernetesTarget.of(upgrade.kubernetes.properties()) == upgrade.kubernetes
    await upgrade.run()
    lines = (line for line in upgrade.messages if "next: " in line or "passed" in line)
    steps = [re.sub(r" \(.*\)| v1.*|next: ", "", line) for line in lines]
    assert steps[:3] == ["cp1: kube-apiserver", "cp1: passed its soak", "cp2: kube-apiserver"]
    assert steps[-5:-2] == ["cp2: kubelet", "cp2: passed its soak", "cp1: kubelet"]
    assert sorted(steps[-2:]) == ["cp3: kubelet", "w1: kubelet"]


async def test_up_to_date_cluster_is_not_changed(cluster: Lab) -> None:
    (version,) = KubernetesUpgrade(cluster).running()
    again = KubernetesUpgrade(cluster, version)
    await again.run()
    await again.run(adopt=True)
    assert again.changes == []


class Killed(BaseException):
    """Simulates a kill: no handler in the program catches it."""


async def killed(upgrade: KubernetesUpgrade, after: int) -> bool:
    """Kill the upgrade after this many applies. Return False if it finished first."""
    left = after

    def counted(call: Callable[..., Any]) -> Callable[..., Any]:
        async def counting(*arguments: Any, **options: Any) -> Any:
            nonlocal left
            result = await call(*arguments, **options)
            left -= 1
            if not left:
                raise Killed
            return result

        return counting

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(talos.Client, "apply", counted(talos.Client.apply))
        try:
            await upgrade.run()
        except Killed:
            return True
    return False


@pytest.mark.parametrize(
    "after",
    [
        pytest.param(after, marks=() if after in {1, 9, 14} else pytest.mark.exhaustive)
        for after in range(1, len(ORDER) + 1)
    ],
)
async def test_killed_upgrade_resumes_without_repeating_changes(cluster: Lab, after: int) -> None:
    upgrade = KubernetesUpgrade(cluster)
    assert await killed(upgrade, after)
    done = list(upgrade.changes)
    await upgrade.run()
    assert Counter(upgrade.changes) == Counter(ORDER) and len(upgrade.changes) == len(ORDER), done
    assert upgrade.running() == {upgrade.version}


async def test_skipping_a_minor_version_is_rejected(cluster: Lab) -> None:
    too_new = f"v1.{MINOR + 2}.0"
    expected = (
        rf"cp1 \(.*\): cannot change kube-apiserver to {too_new}: cannot skip a minor version: .* runs v1\.{MINOR}\."
    )
    with pytest.raises(OperationError, match=expected):
        await KubernetesUpgrade(cluster, too_new).run()
    assert too_new not in KubernetesUpgrade(cluster).running()


async def test_missing_image_fails_before_any_change(cluster: Lab) -> None:
    upgrade = KubernetesUpgrade(cluster)
    cluster.faults.set("w1", "image-missing")
    with pytest.raises(OperationError, match=rf"w1 \(.*\): cannot pull ghcr.io/siderolabs/kubelet:{upgrade.version}: "):
        await upgrade.run()
    cluster.faults.clear("w1")
    assert upgrade.changes == []


async def test_removed_apis_in_use_fail_before_any_change(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    metric = 'apiserver_requested_deprecated_apis{{group="a.k8s.io",removed_release="{}",resource="{}",version="v1"}} 1'
    target = f"1.{MINOR + 1}"
    metrics = f"{metric.format(target, 'going')}\n{metric.format(f'1.{MINOR + 3}', 'staying')}\n"
    text = kubernetes.Client.text

    async def with_metrics(client: kubernetes.Client, path: str) -> str:
        return metrics if path == "/metrics" else await text(client, path)

    monkeypatch.setattr(kubernetes.Client, "text", with_metrics)
    monkeypatch.setattr(
        "talos_stacks.lifecycle.kubernetes_upgrade.run.stored_removed_resources",
        AsyncMock(return_value=["kept of b.k8s.io/v1"]),
    )
    upgrade = KubernetesUpgrade(cluster, f"v{target}.0")
    with pytest.raises(OperationError) as caught:
        await upgrade.run()
    assert [line.partition("; ")[0] for line in str(caught.value).splitlines()] == [
        f"going of a.k8s.io/v1: clients still request this API, which Kubernetes {target} removes",
        f"kept of b.k8s.io/v1: objects exist that Kubernetes v{target}.0 cannot read",
        "nothing was upgraded",
    ]
    assert upgrade.changes == []


async def test_all_unreachable_nodes_are_named_before_any_change(cluster: Lab) -> None:
    upgrade = KubernetesUpgrade(cluster, timeout=6.0)
    for name in ("cp3", "w1"):
        await cluster.named(name).power_off()
    with stuck_on("to return its machine config"), pytest.raises(OperationError) as caught:
        await upgrade.run()
    assert upgrade.changes == [] and all(f"{name} (" in str(caught.value) for name in ("cp3", "w1"))
    for name in ("cp3", "w1"):
        await cluster.named(name).power_on()
    for name in ("cp3", "w1"):
        await until(partial(is_running, cluster, name), f"{name} is back")


async def test_staged_config_is_not_overwritten(cluster: Lab) -> None:
    staged = cluster.configuration("w1", "worker", SYSCTL, vip=True)
    before = str(cluster.named("w1").session.text)  # type: ignore[union-attr]
    await cluster.apply(cluster.named("w1"), staged, talos.ApplyMode.STAGED.value)
    with pytest.raises(
        OperationError, match=r"w1 \(.*\): a machine config is staged for the next reboot; reboot the node"
    ):
        await KubernetesUpgrade(cluster).run()
    await cluster.apply(cluster.named("w1"), before)


@pytest.mark.parametrize("operation", ["upgrade", "rotation"])
async def test_write_waits_for_the_trial_of_an_interrupted_update(cluster: Lab, monkeypatch, operation) -> None:
    worker, upgrade = cluster.named("w1"), KubernetesUpgrade(cluster)
    tried = mark_as_tried(worker.session.text, 600)

    async def rotate() -> None:
        async with AsyncExitStack() as stack:
            wait_options = WaitOptions(report=upgrade.messages.append)
            updater = ConfigUpdater([cluster.secrets.os], (), wait_options)
            await updater.connect(stack)
            await updater.apply_change(NodeRef("w1", worker.hardware.address), lambda text: f"{text}\n", "")

    monkeypatch.setattr(talos.Client, "machine_configurations", AsyncMock(return_value={"v1alpha1": tried}))
    monkeypatch.setattr(talos.Client, "machine_configuration", AsyncMock(return_value=tried))
    before, work = worker.session.text, upgrade.run() if operation == "upgrade" else rotate()
    await cancel_when(work, lambda: "waiting for Talos to revert" in "".join(upgrade.messages), "the wait")
    assert worker.session.text == before


async def test_removed_feature_gate_is_named_with_its_path(cluster: Lab) -> None:
    before = str(cluster.named("w1").session.text)  # type: ignore[union-attr]
    gate = document("KubeletConfig", extraArgs={"feature-gates": "SizeMemoryBackedVolumes=true"})
    await cluster.apply(cluster.named("w1"), cluster.configuration("w1", "worker", gate, vip=True))
    with pytest.raises(
        OperationError,
        match=r"w1 \(.*\): KubeletConfig:extraArgs.feature-gates: Kubernetes v1.35 removed the feature gate"
        r" SizeMemoryBackedVolumes, so kubelet would not start",
    ):
        await KubernetesUpgrade(cluster).run()
    await cluster.apply(cluster.named("w1"), before)


async def test_refresh_detects_drift_and_keeps_unreachable_nodes(cluster: Lab) -> None:
    (version,) = KubernetesUpgrade(cluster).running()
    upgrade = KubernetesUpgrade(cluster, version)
    nodes = [
        {"node": item.machine.name, "address": item.machine.address, "images": dict(item.images)}
        for item in upgrade.kubernetes.members
    ]
    inputs = {"version": upgrade.version, "nodes": nodes}
    call = Call(upgrade.lab.credentials, lambda _: None)

    async def read(target, stored=()):
        return await refresh.kubernetes({**target.properties(), "outputs": {"nodes": stored}}, call)

    refreshed = await read(upgrade.kubernetes)
    assert changed({**inputs, "nodes": refreshed}, inputs) == []
    other = KubernetesUpgrade(cluster)
    target = {
        "version": upgrade.version,
        "nodes": [{**item, "images": dict(other.kubernetes.members[0].images)} for item in nodes[:1]],
    }
    assert changed({**inputs, "nodes": refreshed}, target) == ["nodes"]
    gone = KubernetesTarget(
        upgrade.version, (NodeImages(NodeRef("gone", f"{cluster.network}.99"), False, {"kubelet": "k:v1"}),), 3, True
    )
    assert [node["images"] for node in await read(gone)] == [{"kubelet": "k:v1"}]
    stored = [{"node": "gone", "images": {"kubelet": "k:by-hand"}}]
    assert [node["images"] for node in await read(gone, stored)] == [{"kubelet": "k:by-hand"}]
