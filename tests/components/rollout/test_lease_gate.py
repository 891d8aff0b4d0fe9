"""A changed node must renew its Lease. The rollout's gates run against one simulated control plane and two workers."""

import asyncio
import time
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from unittest.mock import AsyncMock, Mock, patch

import pulumi
import pytest
import pytest_asyncio
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.gates import Gates

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.lease import Heartbeat
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions
from talos_stacks.lifecycle.node import lease_gate
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.lease_gate import LeaseReader
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from talos_stacks.lifecycle.rotation.apply import ConfigUpdater, RollingRestart
from tests.advice.following import follow
from tests.components.rollout.support import lab_topology
from tests.documents import document
from tests.simulator.machine.lab import etcd, running, until
from tests.simulator.machine.patches import NO_CNI
from tests.simulator.machine.support import SYSCTL, dead_route

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

OCTETS = {"cp1": 11, "w1": 21, "w2": 22}
DISK = "/dev/disk/by-id/one"


def role_of(name):
    return "controlplane" if name == "cp1" else "worker"


def config_of(lab, name, *patches):
    """Without a CNI, no Node is ever Ready, which the gate must not need."""
    return lab.configuration(name, role_of(name), *([NO_CNI] if name == "cp1" else []), *patches)


class Update:
    """The gates of one update, around an apply such as the Talos provider's."""

    def __init__(self, lab, *, try_timeout=0, timeout=60):
        nodes = [
            {"name": name, "role": role_of(name), "address": f"{lab.network}.{octet}", "installDisk": DISK}
            for name, octet in OCTETS.items()
        ]
        network = {"nodes": f"{lab.network}.0/24", "vip": lab.vip, "interface": "eth0"}
        topology = lab_topology(nodes=nodes, network=network)
        rollout = topology.rollout.model_copy(update={"try_timeout": try_timeout, "timeout": 1})
        self.topology = topology = topology.model_copy(update={"rollout": rollout})
        self.lab, self.messages, self.applied = lab, [], []
        options = WaitOptions(timeout=timeout, backoff=Backoff(longest=0.1), report=self.messages.append)
        credentials = AsyncMock(return_value=lab.credentials())
        self.probe = HealthProbe(topology, (), credentials, options)
        self.gates = Gates(RolloutContext(topology, topology.controlplanes, credentials, options), self.probe)
        self.gates.effects = AsyncMock()

    async def apply(self, name, *patches):
        config = config_of(self.lab, name, *patches)

        async def try_change(operation):
            await self.gates.network.try_change(operation.node, config)

        operation = NodeOperation(self.topology.node(name), StepKind.CONFIG, try_change, config=config)
        await self.gates.runner.begin(operation)
        await self.lab.apply(self.lab.named(name), config)
        self.applied.append(name)
        return operation

    async def change(self, name, *patches):
        await self.gates.runner.finish(await self.apply(name, *patches))

    async def finish(self):
        await (await self.probe.gates()).leases.wait_for_unverified(self.topology.nodes)

    @property
    def warnings(self):
        return [line for line in self.messages if line.startswith("warning: ")]


async def unverified(lab):
    nodes = await lab.named("cp1").session.kubeapi.nodes.list_all()
    return [node["metadata"]["name"] for node in nodes if UNVERIFIED in node["metadata"].get("annotations", {})]


async def until_cut_off(lab, name):
    await until(lambda: not lab.named(name).session.can_send_to(f"{lab.network}.11"), "the route")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def trio(tmp_path_factory):
    async for lab in running(tmp_path_factory.mktemp("leases"), etcd()):
        for name, octet in OCTETS.items():
            await lab.apply(await lab.in_maintenance(name, octet), config_of(lab, name))
        await lab.bootstrap(lab.named("cp1"))
        await until(lambda: len(lab.events("kubelet-joined")) == 3, "three Nodes")  # noqa: B023
        await Update(lab).probe.wait_for_cluster()
        yield lab


@pytest.fixture
def lab(trio, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.node.config_trial.SETTLE", 0.3)
    monkeypatch.setattr("talos_stacks.lifecycle.health.lease.DEFAULT_DURATION", 6)
    return trio


@pytest.mark.parametrize(("name", "destination"), [("w1", "8/29"), ("cp1", "16/29")])
async def test_tried_route_that_cuts_workers_off_is_reverted_and_stops_the_rollout(lab, name, destination):
    update, before = Update(lab, try_timeout=1), lab.named(name).session.text
    with pytest.raises(pulumi.RunError, match=r"the kubelet of w1 has not renewed its Lease.*Talos has reverted"):
        await update.change(name, dead_route(lab, destination))
    with pytest.raises(RolloutStopped):
        await update.change("w2", SYSCTL)
    assert lab.named(name).session.text == before and await unverified(lab) == []


async def test_hint_for_a_missing_node_brings_it_back(lab):
    worker, control_plane = NodeRef("w2", f"{lab.network}.22"), NodeRef("cp1", f"{lab.network}.11")
    await lab.named("cp1").session.kubeapi.nodes.delete("w2")
    wait_options = WaitOptions(timeout=60)
    async with wait_options.client_pool(lab.credentials()) as client_pool:
        reader = LeaseReader([control_plane], client_pool, wait_options)
        await reader.heartbeat(worker)  # connects, so that the short wait has time to probe
        with pytest.raises(NotReady, match=r"w2 has no Node; .*talosctl -n \S+ service kubelet restart") as failure:
            await reader.wait_for_renewal(worker, 2)
        assert "revert" not in failure.value.hint
        await (await client_pool.client(worker)).restart_service("kubelet")
        await reader.wait_for_renewal(worker)


async def test_cleanup_after_a_failed_step_reports_no_wait_of_its_own(lab):
    update = Update(lab)
    operation = NodeOperation(update.topology.node("w1"))
    await update.gates.runner.begin(operation)
    update.messages.clear()
    await update.gates.runner.fail(operation)
    assert update.messages == [] and await unverified(lab) == []


async def test_untried_route_fails_the_gate_and_its_repair_goes_first(lab):
    with pytest.raises(NotReady, match="the kubelet of w2 has not renewed its Lease"):
        await Update(lab, timeout=4).change("w2", dead_route(lab, "8/29"))
    repair = Update(lab, try_timeout=60)
    await asyncio.gather(repair.change("w1", SYSCTL), repair.change("w2", SYSCTL))
    assert repair.applied == ["w2", "w1"] and await unverified(lab) == []


async def test_update_right_after_a_kill_does_not_cut_off_the_next_worker(lab):
    route = dead_route(lab, "8/29")
    await Update(lab).apply("w1", route)
    await until_cut_off(lab, "w1")
    update = Update(lab, timeout=4)
    await update.change("w1", route)
    with pytest.raises(NotReady, match=r"(?s)the kubelet of w1 .*revert that node's last change"):
        await update.change("w2", route)
    assert update.applied == ["w1"]
    await lab.apply(lab.named("w1"), config_of(lab, "w1"))
    await Update(lab).finish()
    assert await unverified(lab) == []


@pytest.mark.exhaustive
async def test_advice_for_a_node_whose_change_is_not_the_cause_lets_the_update_continue(lab, tmp_path):
    await Update(lab).apply("w1", dead_route(lab, "8/29"))
    await until_cut_off(lab, "w1")
    with pytest.raises(NotReady, match=r"if the change is not the cause, see .*#give-up-an-entry"):
        await Update(lab, timeout=4).change("w2", SYSCTL)
    await follow(lab, "run `kubectl annotate node w1 talos-stacks.dev/unverified-`", tmp_path)
    update = Update(lab)
    await update.change("w2", SYSCTL)
    await lab.apply(lab.named("w1"), config_of(lab, "w1"))
    assert update.applied == ["w2"] and await unverified(lab) == []


async def test_node_that_was_cut_off_before_blocks_nothing(lab):
    route = dead_route(lab, "8/29")
    await lab.apply(lab.named("w1"), config_of(lab, "w1", route))
    await until_cut_off(lab, "w1")
    update = Update(lab)
    await update.change("w1", route, SYSCTL)
    await update.change("w2")
    await lab.apply(lab.named("w1"), config_of(lab, "w1"))
    (warning,) = update.warnings
    assert warning.endswith("skipping the Lease check after its change, because its kubelet does not renew its Lease")


async def test_rotation_stops_at_a_kubelet_that_no_longer_renews_its_lease(lab, monkeypatch):
    control_plane, worker = (NodeRef(name, lab.named(name).hardware.address) for name in ("cp1", "w1"))
    options = WaitOptions(timeout=5)
    machines = ConfigUpdater((lab.secrets.os,), (), options)

    def silence(_):
        monkeypatch.setattr(lab.named("w1").session.kubelet, "_renew_lease", lambda: None)
        return config_of(lab, "w1", document("KubeletConfig", extraArgs={"v": "2"}))

    async with AsyncExitStack() as stack:
        await machines.connect(stack)
        with pytest.raises(NotReady, match="the kubelet of w1 has not renewed its Lease"):
            await RollingRestart([control_plane], [worker], machines, options).change_worker(worker, silence, "")
    assert await unverified(lab) == ["w1"]


@pytest.mark.parametrize("hours", [-1, 1])
async def test_wrong_clock_does_not_fail_a_working_node(lab, monkeypatch, hours):
    now = datetime.now(UTC) + timedelta(hours=hours)
    monkeypatch.setattr("talos_stacks.lifecycle.health.clocks.node_time", AsyncMock(return_value=now))
    update = Update(lab)
    await update.change("w1", SYSCTL)
    assert update.warnings == [] and await unverified(lab) == []


async def test_only_api_server_can_break_and_be_repaired(lab):
    with pytest.raises(NotReady, match="kube-apiserver"):
        await Update(lab).change("cp1", document("KubeAPIServerConfig", extraArgs={"no-such-flag": "true"}))
    repair = Update(lab)
    await repair.change("cp1")
    await repair.change("w1")
    await repair.finish()
    warning, about_workloads = repair.warnings
    assert "cp1" in warning and "because no API server is ready" in warning and await unverified(lab) == []
    assert "cp1" in about_workloads and "skipping the workload check" in about_workloads


@pytest.mark.parametrize(
    ("name", "patch"),
    [
        ("w1", document("KubeNodeConfig", skipNodeRegistration=True)),
        ("w2", "{apiVersion: v1alpha1, kind: HostnameConfig, hostname: renamed}"),
    ],
)
async def test_change_may_end_the_old_lease(lab, name, patch):
    update = Update(lab)
    await update.change(name, patch)
    assert update.warnings == [] and await unverified(lab) == []


@pytest.mark.parametrize(("seconds_since_start", "waits"), [(0, 1), (600, 0)])
async def test_renewal_during_the_image_pull_spares_the_first_node_a_wait(lab, monkeypatch, seconds_since_start, waits):
    start = time.monotonic()
    monkeypatch.setattr(lease_gate, "time", Mock(monotonic=lambda: start))
    monkeypatch.setattr(Heartbeat, "age", AsyncMock(return_value=2))
    update = Update(lab)
    node = update.topology.node("cp1")
    leases = (await update.probe.gates()).leases
    start += seconds_since_start
    with patch.object(LeaseReader, "wait_for_renewal") as wait_for_renewal:
        await leases.record(node)
    assert wait_for_renewal.await_count == waits and leases.is_required(node)
    await leases.wait(node)
    await leases.confirm(node)
