"""A transient Kubernetes API error or a concurrent write never leaves a node cordoned."""

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest
import pytest_asyncio
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.machine_change import PowerBehavior

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, TALOSCTL_CORDON, Marker, Phase
from talos_stacks.simulator.machine import drain
from talos_stacks.simulator.machine.services import kubelet
from tests.components.rollout.support import lab_topology
from tests.documents import document
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.lifecycle.node.support import changed
from tests.lifecycle.talos_upgrade.support import PLANES, TalosUpgrade
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import SCHEMATIC

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

CORDONED = {"metadata": {"annotations": {CORDON: "true"}}, "spec": {"unschedulable": True}}
UNCORDONED = {"metadata": {"annotations": {CORDON: None}}, "spec": {"unschedulable": None}}


@pytest_asyncio.fixture(autouse=True, loop_scope="module")
async def uncordoned_worker(cluster, monkeypatch):
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    await (await api(cluster)).nodes.patch("w1", UNCORDONED)


def fail_uncordon(monkeypatch, *statuses):
    """Fail the next uncordon calls with these HTTP statuses (None: no response). Return those not used yet."""
    pending, merge = list(statuses), Client.merge

    async def unreliable_merge(client, path, patch):
        if pending and patch.get("spec") == UNCORDONED["spec"]:
            raise KubernetesError("cp1", pending.pop(0), "injected failure")
        return await merge(client, path, patch)

    monkeypatch.setattr(Client, "merge", unreliable_merge)
    return pending


def new_rollout(lab, power=None, **settings):
    disk = {"serial": "disk"}
    nodes = [
        {"name": name, "role": role, "address": lab.named(name).hardware.address, "installDisk": disk}
        for name, role in (dict.fromkeys(PLANES, "controlplane") | {"w1": "worker"}).items()
    ]
    network = {"nodes": f"{lab.network}.0/24", "vip": lab.vip, "interface": "eth0"}
    topology = lab_topology(network=network, nodes=nodes, rollout=settings)
    return Rollout(topology, {"w1": SCHEMATIC}, pulumi.Output.from_input(lab.credentials()), power=power)


def config_hooks(lab, **settings):
    """Return the hooks around a config apply in the lab's cluster."""
    return new_rollout(lab, **settings).configuration_gates(pulumi.ResourceHook("impact", lambda _: None))


def machine_hooks(lab, *, shuts_down, **power):
    """Return the hooks around a change for which the platform powers a machine off."""

    async def is_running(name):
        return lab.named(name).describe()["stage"] != "off"

    return new_rollout(lab, PowerBehavior(lambda _: True, shuts_down, is_running, **power)).machine_gates


def apply_args(config):
    return SimpleNamespace(name="w1", new_inputs={"machineConfigurationInput": config})


async def test_config_reboot_retries_the_uncordon(cluster, monkeypatch):
    worker, pending = TalosUpgrade(cluster, "w1"), fail_uncordon(monkeypatch, 500, None, 429)
    hooks, args = config_hooks(cluster), apply_args(changed(worker, "retried"))
    await hooks.before_update[-1](args)
    await hooks.after_update[-1](args)
    assert (worker.count("reboot"), await worker.leftovers(), pending) == (1, [], [])


async def test_talos_upgrade_retries_the_uncordon(cluster, monkeypatch):
    worker, pending = TalosUpgrade(cluster, "w1"), fail_uncordon(monkeypatch, 503, None)
    await worker.run()
    assert (await worker.leftovers(), pending) == ([], [])


@pytest.mark.parametrize("is_cordoned", [True, False], ids=["cordoned", "only annotated"])
async def test_cordon_of_talosctl_survives_an_upgrade_with_a_warning(cluster, is_cordoned):
    worker, nodes = TalosUpgrade(cluster, "w1"), (await api(cluster)).nodes
    annotated = {"metadata": {"annotations": {"talos.dev/client-cordoned": "true"}}}
    await nodes.patch("w1", annotated | {"spec": {"unschedulable": is_cordoned}})
    await worker.run()
    await nodes.patch("w1", {"metadata": {"annotations": {TALOSCTL_CORDON: None}}})
    assert await worker.leftovers() == (["unschedulable"] if is_cordoned else [])
    assert any("w1: talosctl has cordoned it" in message for message in worker.messages) is is_cordoned


async def test_permanent_api_error_fails_the_upgrade_until_the_next_update(cluster, monkeypatch):
    worker = TalosUpgrade(cluster, "w1")
    fail_uncordon(monkeypatch, 403)
    with pytest.raises(OperationError, match="injected failure"):
        await worker.run()
    await worker.run()
    assert await worker.leftovers() == []


@pytest.mark.parametrize("hook", ["after_update", "on_error"])
async def test_apply_without_reboot_removes_an_earlier_cordon(cluster, hook):
    worker = TalosUpgrade(cluster, "w1")
    await (await api(cluster)).nodes.patch("w1", CORDONED)
    hooks, args = config_hooks(cluster, applyMode="no_reboot"), apply_args(worker.machine.session.text)
    await hooks.before_update[-1](args)
    await getattr(hooks, hook)[-1](args)
    assert await worker.leftovers() == []


MACHINE_UPDATE = SimpleNamespace(name="w1", failed_operation="update")


async def test_node_is_drained_and_shut_down_then_uncordoned(cluster):
    worker, hooks = TalosUpgrade(cluster, "w1"), machine_hooks(cluster, shuts_down=True)
    await hooks.before_update[-1](MACHINE_UPDATE)
    assert worker.count("power-off") == 1, "a provider that finds the machine running does not start it"
    assert await worker.leftovers() == [CORDON, "unschedulable"]
    await worker.machine.power_on()
    await hooks.after_update[-1](MACHINE_UPDATE)
    assert await worker.leftovers() == []


async def test_stopped_control_planes_are_started_without_quorum(cluster):
    async def is_running(name):
        return cluster.named(name).describe()["stage"] != "off"

    stopped = list(PLANES)[1:]
    for name in stopped:
        await cluster.named(name).power_off()
    rollout = new_rollout(cluster, PowerBehavior(is_running=is_running), timeout=30)
    for name in stopped:  # one after the other, as with --parallel 1
        await rollout.machine_gates.before_update[-1](SimpleNamespace(name=name))
        await cluster.named(name).power_on()
        await rollout.machine_gates.after_update[-1](SimpleNamespace(name=name))
    assert [cluster.named(name).describe()["stage"] for name in stopped] == ["running", "running"]
    await rollout.probe.wait_for_cluster()


@pytest.mark.parametrize(
    ("annotations", "left"),
    [
        ({CORDON: "true"}, []),
        ({}, ["unschedulable"]),
        ({CORDON: "true", ANNOTATION: Marker(Phase.INSTALLED, "a", "b").text}, [ANNOTATION]),
    ],
    ids=["ours", "the operator's", "unfinished upgrade"],
)
async def test_update_ends_by_removing_only_our_stale_cordons(cluster, annotations, left):
    nodes = (await api(cluster)).nodes
    await nodes.patch("w1", {**CORDONED, "metadata": {"annotations": annotations}})
    assert await new_rollout(cluster).remove_leftover_cordons()
    leftovers = await TalosUpgrade(cluster, "w1").leftovers()
    await nodes.patch("w1", {"metadata": {"annotations": {ANNOTATION: None}}})
    assert sorted(leftovers) == left


@pytest.mark.parametrize(("manager", "left"), [("ours", []), ("kubectl", ["unschedulable"])])
@pytest.mark.parametrize("step", ["end of the update", "config apply"])
async def test_stale_annotation_does_not_lift_a_later_cordon(cluster, manager, left, step):
    fields = {"ours": {"f:metadata": {"f:annotations": {f"f:{CORDON}": {}}}}, "kubectl": {}}
    fields[manager]["f:spec"] = {"f:unschedulable": {}}
    managed = [{"manager": name, "operation": "Update", "fieldsV1": owned} for name, owned in fields.items()]
    nodes = (await api(cluster)).nodes
    await nodes.patch("w1", {**CORDONED, "metadata": {"annotations": {CORDON: "true"}, "managedFields": managed}})
    if step == "config apply":
        hooks, args = config_hooks(cluster, applyMode="no_reboot"), apply_args(cluster.named("w1").session.text)
        await hooks.before_update[-1](args)
        await hooks.after_update[-1](args)
    else:
        await new_rollout(cluster).remove_leftover_cordons()
    await nodes.patch("w1", {"metadata": {"managedFields": None}})
    assert await TalosUpgrade(cluster, "w1").leftovers() == left


async def test_simulated_kubelet_registration_keeps_a_concurrent_uncordon(cluster):
    worker, nodes = TalosUpgrade(cluster, "w1"), (await api(cluster)).nodes
    for _ in range(10):
        await nodes.patch("w1", CORDONED)
        await asyncio.gather(nodes.patch("w1", UNCORDONED), nodes.put("w1", kubelet.node(worker.machine.session)))
        assert await worker.leftovers() == []


async def test_simulated_talos_retries_its_own_uncordon(cluster, monkeypatch):
    marked = {"metadata": {"annotations": {"talos.dev/cordoned": "true"}}}
    monkeypatch.setattr(drain, "get_node", AsyncMock(return_value=marked))
    monkeypatch.setattr(drain, "_set_cordoned", AsyncMock(side_effect=[False, True]))
    worker = TalosUpgrade(cluster, "w1")
    await drain.uncordon(worker.machine.session)
    assert worker.count("uncordoned") == 1


async def test_label_changes_reach_the_node_and_keep_foreign_taints(cluster: Lab) -> None:
    nodes, taints = (await api(cluster)).nodes, [{"key": "manual", "effect": "NoSchedule"}]
    await nodes.patch("w1", {"spec": {"taints": taints}})

    async def labeled() -> dict[str, Any] | None:
        node = await nodes.one("w1")
        return node if node and "rack" in node["metadata"]["labels"] else None

    config = cluster.configuration("w1", "worker", document("KubeNodeConfig", labels={"rack": "a"}), vip=True)
    await cluster.apply(cluster.named("w1"), config)
    assert (await until(labeled, "the label"))["spec"]["taints"] == taints
