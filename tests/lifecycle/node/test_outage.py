"""One table of rules, run against every caller of the routine that takes a node down."""

import re
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.kubeadm_removal.machine import Power
from talos_stacks.lifecycle.locks import cluster_lock
from talos_stacks.lifecycle.node import kubernetes_node
from talos_stacks.lifecycle.node.annotations import COMMAND
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership
from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
from talos_stacks.lifecycle.workload.spec import SKIP, Check, HealthChecks
from tests.lifecycle.kubeadm_removal.migration import serve_tokens
from tests.lifecycle.node.outages import leftovers, mark_upgrade, raise_alarm, refusal, run
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import LostConnectionError
from tests.memory_cluster.storage import add_replica
from tests.simulator.machine.lab import cancel_when

pytestmark = pytest.mark.slow

ERASING = ("wipe", "removal", "kubeadm")
CALLERS = ("config", "reboot", "shutdown", "upgrade", "legacy upgrade", *ERASING)
every_caller = pytest.mark.parametrize("caller", CALLERS)


class WentDownError(Exception):
    """Raised in place of the call that would take the node down."""


class Attempts:
    """Attempts of one caller. For the removal of a kubeadm machine, cp2 and w1 run kubeadm."""

    def __init__(self, memory, caller):
        self._memory = memory
        self._operation = caller.removeprefix("legacy ")
        for name in ("cp1", "cp2", "cp3", "w1", "w2"):
            has_talos = caller != "kubeadm" or name not in ("cp2", "w1")
            memory.add(name, "controlplane" if name.startswith("cp") else "worker", has_talos=has_talos)
        serve_tokens(memory)
        self._fields = {"successor": memory["cp1"].ref} if caller == "kubeadm" else {}

    async def call(self, name, **fields):
        await run(self._memory, self._operation, name, **self._fields, **fields)

    async def assert_goes_down(self, name, **fields):
        with pytest.raises(WentDownError):
            await self.call(name, **fields)

    async def assert_stops(self, name, message, **fields):
        assert re.search(message, await refusal(self._memory, self._operation, name, **self._fields, **fields))
        assert name not in self._memory.kubernetes.cordoned


@pytest.fixture
def memory(empty_memory, monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)
    return empty_memory


@pytest.fixture
def attempts(memory, caller, monkeypatch):
    for call in ("ApplyConfiguration", "Reboot", "Shutdown", "Upgrade", "Reset"):
        memory.fail(call, WentDownError())
    monkeypatch.setattr(Power, "power_off", AsyncMock(side_effect=WentDownError))
    monkeypatch.setattr(Client, "passes_kernel_arguments", AsyncMock(return_value=caller == "legacy upgrade"))
    return Attempts(memory, caller)


def has_warned(memory, text):
    return any(text in line for line in memory.warnings)


@every_caller
async def test_budget_protects_a_ready_node_that_talos_calls_unready(memory, attempts):
    memory["cp2"].unmet = ("staticPods",)
    memory.kubernetes.add_pod("database", "cp2")
    memory.kubernetes.protected.add("database")
    await attempts.assert_stops("cp2", "drain timed out")


@every_caller
async def test_unready_node_goes_down_undrained_with_a_warning(memory, attempts):
    memory.kubernetes.set_ready("w1", False)
    await attempts.assert_goes_down("w1")
    assert has_warned(memory, "without a drain, because its Node is not ready") and "cordon w1" not in memory.changes


@every_caller
async def test_failing_health_check_stops_it_unless_skipped_with_a_warning(memory, attempts, monkeypatch):
    failing = HealthChecks((Check(api_version="example.net/v1", kind="Missing", expr="true"),), 60)
    fields = {"health_checks": failing, "drain_timeout": 0.0}
    await attempts.assert_stops("w1", f"no kind Missing in example.net/v1.*{SKIP}=1", **fields)
    assert "cordon w1" not in memory.changes
    monkeypatch.setenv(SKIP, "1")
    await attempts.assert_goes_down("w1", **fields)
    assert has_warned(memory, f"because {SKIP} is set") and has_warned(memory, "because rollout.drain.timeout is 0")


@every_caller
async def test_quorum_is_checked_before_and_after_the_drain_then_leadership_moves(memory, attempts, monkeypatch):
    steps = []
    for owner, name, step in (
        (etcd, "wait_for_quorum_check", "quorum"),
        (EtcdMembership, "wait_until_safe_to_leave", "quorum"),
        (kubernetes_node, "drain", "drain"),
    ):
        monkeypatch.setattr(owner, name, AsyncMock(side_effect=lambda *_, step=step, **__: steps.append(step)))
    memory.etcd.preferred_leader = memory["cp2"].member
    memory.after("EtcdForfeitLeadership cp2", lambda: steps.append("leadership"), times=ALWAYS)
    await attempts.assert_goes_down("cp2")
    assert steps[-4:] == ["quorum", "drain", "quorum", "leadership"]


@every_caller
async def test_control_plane_waits_for_the_quorum_lock(memory, attempts):
    with cluster_lock(memory.credentials):
        await cancel_when(attempts.call("cp2"), lambda: "the quorum lock" in "".join(memory.lines), "the wait")
    await attempts.assert_goes_down("cp2")


@every_caller
async def test_node_that_is_uncordoned_during_its_drain_is_drained_again(memory, attempts, monkeypatch, caller):
    async def drain(*_, **__):
        if memory.changes.count("cordon w1") == 1:
            memory.kubernetes.annotations("w1").clear()
            memory.kubernetes.uncordon("w1")

    monkeypatch.setattr(kubernetes_node, "drain", drains := AsyncMock(side_effect=drain))
    await attempts.assert_goes_down("w1")
    assert memory.changes.count("cordon w1") == 2
    assert drains.await_count == (3 if caller == "upgrade" else 2), "an upgrade drains for its installer and its reboot"


@every_caller
async def test_unfinished_upgrade_stops_what_would_boot_it_unnoticed(memory, attempts, caller):
    mark_upgrade(memory, "w1")
    if caller in ("config", "reboot", "wipe"):
        await attempts.assert_stops("w1", "a Talos upgrade is unfinished")
    else:
        await attempts.assert_goes_down("w1")
        assert has_warned(memory, "upgrade is unfinished") is (caller == "shutdown")


@every_caller
async def test_last_replica_stops_only_an_erasure(memory, attempts, caller):
    add_replica(memory, "w1")
    if caller in ERASING:
        await attempts.assert_stops("w1", "the last replica of these Longhorn volumes: pvc-1")
    else:
        await attempts.assert_goes_down("w1")
    assert memory.changes.count("cordon w1") == (caller not in ERASING)


@pytest.mark.parametrize("caller", ERASING)
async def test_last_replica_may_move_during_the_drain(attempts, monkeypatch):
    monkeypatch.setattr(kubernetes_node, "moves_replicas_on_cordon", AsyncMock(return_value=True))
    monkeypatch.setattr(kubernetes_node, "find_last_replicas", AsyncMock(side_effect=[["a"], ["b"], ["b"], []]))
    await attempts.assert_stops("w1", "Longhorn volumes: b")
    await attempts.assert_goes_down("w1")


async def test_vip_moves_before_a_platform_cuts_the_power(memory):
    memory.populate().vip = "cp2"
    await run(memory, "power cut", "cp2")
    assert memory.vip in ("cp1", "cp3")


@pytest.mark.parametrize(("caller", "call"), [("wipe", "Reset w1"), ("reboot", "Reboot w1")])
async def test_interrupted_command_resumes_after_a_recovery_without_a_second_reboot(memory, caller, call):
    async def uncordon(occasion):
        arguments = [memory["w1"].address], memory.control_planes, memory.credentials, memory.report
        assert await remove_leftover_cordons(*arguments, occasion)
        return leftovers(memory, "w1")

    memory.populate()["w1"].booting_seconds = 100
    await cancel_when(run(memory, caller, "w1"), lambda: call in memory.changes, call)
    assert "unschedulable" in await uncordon(Occasion.RECOVERY) and has_warned(memory, "w1: stays cordoned")
    memory.clock.advance(101)
    assert await uncordon(Occasion.RECOVERY) == [COMMAND]
    await run(memory, caller, "w1")
    assert memory.changes.count(call) == memory.changes.count("cordon w1") == 1
    assert await uncordon(Occasion.AFTER_UPDATE) == []


@pytest.mark.parametrize(
    ("name", "caller", "is_repair"),
    [
        *(("cp2", caller, True) for caller in ("config", "reboot", "shutdown")),
        ("cp2", "upgrade", False),
        ("w1", "reboot", False),
        ("w1", "removal", False),
    ],
)
async def test_etcd_alarm_lets_only_a_possible_repair_go_down_undrained(memory, attempts, name, is_repair):
    raise_alarm(memory)
    if is_repair:
        await attempts.assert_goes_down(name)
    else:
        await attempts.assert_stops(name, "database space exceeded.*talos-stacks etcd status")
    assert has_warned(memory, "without a drain, because etcd has a NOSPACE alarm") is is_repair


@pytest.mark.parametrize(
    ("caller", "is_answering", "is_repair"),
    [
        *((caller, True, True) for caller in ("config", "reboot", "shutdown")),
        ("config", False, False),
        ("rejoin", True, False),
    ],
)
async def test_failing_api_servers_let_only_a_possible_repair_go_down_undrained(
    memory, attempts, is_answering, is_repair
):
    """Talos reports the machines as ready."""
    for node in memory.control_planes:
        memory[node.name].is_api_ready = False
    if not is_answering:
        memory.fail("readyz", LostConnectionError())
    if is_repair:
        await attempts.assert_goes_down("cp2")
    else:
        await attempts.assert_stops("cp2", "a ready Kubernetes API server")
    assert has_warned(memory, "without a drain, because it is unhealthy and no API server is ready") is is_repair
