"""A changed node must renew its Lease."""

import asyncio
import re
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from unittest.mock import AsyncMock, patch

import pulumi
import pytest
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.gates import Gates

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.lease import Heartbeat
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.lease_gate import LeaseReader
from talos_stacks.lifecycle.rollout.health import HealthProbe, resolved
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from talos_stacks.lifecycle.rotation.apply import ConfigUpdater, RollingRestart
from tests.checkout import ROOT
from tests.clients.kubernetes.server import node
from tests.components.rollout.memory_stack import machine_secrets
from tests.components.rollout.site import SMALL, SYSCTL, dead_route
from tests.documents import document
from tests.memory_cluster.kubernetes import Kubernetes

CUT = dead_route("8/29")
"""Cuts a worker off from the control plane."""


class Update:
    """The gates of one update, around an apply such as the Talos provider's."""

    def __init__(self, site, *, try_timeout=0):
        site.timeout = 4
        topology, _ = site.render()
        rollout = topology.rollout.model_copy(update={"try_timeout": try_timeout})
        self.topology = topology = topology.model_copy(update={"rollout": rollout})
        self.site, self.messages, self.applied = site, [], []
        options = site.memory.wait_options(report=self.messages.append)
        credentials = resolved(site.memory.credentials)
        self.probe = HealthProbe(topology, (), credentials, options)
        self.gates = Gates(RolloutContext(topology, topology.controlplanes, credentials, options), self.probe)
        self.gates.effects = AsyncMock()

    async def apply(self, name, *patches):
        config = self.site.render(*patches)[1][name]

        async def try_change(operation):
            await self.gates.network.try_change(operation.node, config)

        operation = NodeOperation(self.topology.node(name), StepKind.CONFIG, try_change, config=config)
        await self.gates.runner.begin(operation)
        await self.site.apply(name, config)
        self.applied.append(name)
        return operation

    async def change(self, name, *patches):
        await self.gates.runner.finish(await self.apply(name, *patches))

    async def finish(self):
        await (await self.probe.gates()).leases.wait_for_unverified(self.topology.nodes)

    @property
    def warnings(self):
        return [line for line in self.messages if line.startswith("warning: ")]


@pytest.fixture(autouse=True)
def memory(site):
    return site.deploy(SMALL)


def unverified(memory):
    return [name for name in memory.kubernetes.nodes if UNVERIFIED in memory.kubernetes.annotations(name)]


@pytest.mark.parametrize(("name", "destination"), [("w1", "8/29"), ("cp1", "16/29")])
async def test_tried_route_that_cuts_workers_off_is_reverted_and_stops_the_rollout(site, memory, name, destination):
    update, before = Update(site, try_timeout=1), memory[name].config
    with pytest.raises(pulumi.RunError, match=r"the kubelet of w1 has not renewed its Lease.*Talos has reverted"):
        await update.change(name, dead_route(destination))
    with pytest.raises(RolloutStopped):
        await update.change("w2", SYSCTL)
    assert memory[name].config == before and unverified(memory) == []


async def test_hint_for_a_missing_node_brings_it_back(memory):
    worker = memory["w2"].ref
    del memory.kubernetes.nodes["w2"]
    async with memory.client_pool() as client_pool:
        reader = LeaseReader(memory.control_planes, client_pool, memory.wait_options())
        with pytest.raises(NotReady, match=r"w2 has no Node; .*talosctl -n \S+ service kubelet restart") as failure:
            await reader.wait_for_renewal(worker, 2)
        assert "revert" not in failure.value.hint
        await (await client_pool.client(worker)).restart_service("kubelet")
        await reader.wait_for_renewal(worker)


async def test_cleanup_after_a_failed_step_reports_no_wait_of_its_own(site, memory):
    update = Update(site)
    operation = NodeOperation(update.topology.node("w1"))
    await update.gates.runner.begin(operation)
    update.messages.clear()
    await update.gates.runner.fail(operation)
    assert update.messages == [] and unverified(memory) == []


async def test_untried_route_fails_the_gate_and_its_repair_goes_first(site, memory):
    with pytest.raises(NotReady, match="the kubelet of w2 has not renewed its Lease"):
        await Update(site).change("w2", CUT)
    repair = Update(site, try_timeout=60)
    await asyncio.gather(repair.change("w1", SYSCTL), repair.change("w2", SYSCTL))
    assert repair.applied == ["w2", "w1"] and unverified(memory) == []


async def test_update_right_after_a_kill_does_not_cut_off_the_next_worker(site, memory):
    await Update(site).apply("w1", CUT)
    update = Update(site)
    await update.change("w1", CUT)
    with pytest.raises(NotReady, match=r"(?s)the kubelet of w1 .*revert that node's last change"):
        await update.change("w2", CUT)
    assert update.applied == ["w1"]
    memory["w1"].activate(site.state.nodes["w1"].text)
    await Update(site).finish()
    assert unverified(memory) == []


async def test_advice_for_a_node_whose_change_is_not_the_cause_lets_the_update_continue(site, memory):
    await Update(site).apply("w1", CUT)
    with pytest.raises(NotReady, match=r"if the change is not the cause, see .*#give-up-an-entry"):
        await Update(site).change("w2", SYSCTL)
    manual = (ROOT / "docs/how-to/failed-update.md").read_text()
    assert re.search(rf"kubectl annotate node \S+ .*{UNVERIFIED}-", manual)
    del memory.kubernetes.annotations("w1")[UNVERIFIED]
    update = Update(site)
    await update.change("w2", SYSCTL)
    assert update.applied == ["w2"] and unverified(memory) == []


async def test_node_that_was_cut_off_before_blocks_nothing(site, memory):
    memory["w1"].activate(site.render(CUT)[1]["w1"])
    await asyncio.sleep(10)
    update = Update(site)
    await update.change("w1", CUT, SYSCTL)
    await update.change("w2")
    (warning,) = update.warnings
    assert warning.endswith("skipping the Lease check after its change, because its kubelet does not renew its Lease")


async def test_rotation_stops_at_a_kubelet_that_no_longer_renews_its_lease(site, memory):
    worker, options = memory["w1"].ref, memory.wait_options()
    machines = ConfigUpdater((machine_secrets().os,), (), options, memory.credentials.roster)
    async with AsyncExitStack() as stack:
        await machines.connect(stack)
        restart = RollingRestart(memory.control_planes, [worker], machines, options)
        with pytest.raises(NotReady, match="the kubelet of w1 has not renewed its Lease"):
            await restart.change_worker(worker, lambda _: site.render(CUT)[1]["w1"], "")
    assert unverified(memory) == ["w1"]


@pytest.mark.parametrize("hours", [-1, 1])
async def test_wrong_clock_does_not_fail_a_working_node(site, memory, monkeypatch, hours):
    now = datetime.now(UTC) + timedelta(hours=hours)
    monkeypatch.setattr("talos_stacks.lifecycle.health.clocks.node_time", AsyncMock(return_value=now))
    update = Update(site)
    await update.change("w1", SYSCTL)
    assert update.warnings == [] and unverified(memory) == []


async def test_only_api_server_can_break_and_be_repaired(site, memory):
    memory.defects.api_server.add("no-such-flag")
    with pytest.raises(NotReady, match=r"API server|kube-apiserver"):
        await Update(site).change("cp1", document("KubeAPIServerConfig", extraArgs={"no-such-flag": "true"}))
    repair = Update(site)
    await repair.change("cp1")
    await repair.change("w1")
    await repair.finish()
    warning, about_workloads = repair.warnings
    assert "cp1" in warning and "because no API server is ready" in warning and unverified(memory) == []
    assert "cp1" in about_workloads and "skipping the workload check" in about_workloads


async def test_change_may_end_the_registration_of_the_node(site, memory):
    update = Update(site)
    await update.change("w1", CUT, document("KubeNodeConfig", skipNodeRegistration=True))
    assert update.warnings == [] and unverified(memory) == []


async def test_renamed_node_renews_the_lease_of_its_new_name(site, memory):
    def register_anew():
        memory.kubernetes.add("nodes", node("renamed", memory["w2"].address))
        renew_lease = memory.kubernetes.renew_lease
        memory.kubernetes.renew_lease = lambda name: (
            Kubernetes.renew_lease(memory.kubernetes, "renamed") if name == "w2" else renew_lease(name)
        )

    update = Update(site)
    operation = await update.apply("w2", document("HostnameConfig", hostname="renamed"))
    register_anew()
    await update.gates.runner.finish(operation)
    assert update.warnings == [] and unverified(memory) == []


@pytest.mark.parametrize(("seconds_since_start", "waits"), [(0, 1), (600, 0)])
async def test_renewal_during_the_image_pull_spares_the_first_node_a_wait(
    site, monkeypatch, seconds_since_start, waits
):
    monkeypatch.setattr(Heartbeat, "age", AsyncMock(return_value=2))
    update = Update(site)
    first = update.topology.node("cp1")
    leases = (await update.probe.gates()).leases
    await asyncio.sleep(seconds_since_start)
    with patch.object(LeaseReader, "wait_for_renewal") as wait_for_renewal:
        await leases.record(first)
    assert wait_for_renewal.await_count == waits and leases.is_required(first)
