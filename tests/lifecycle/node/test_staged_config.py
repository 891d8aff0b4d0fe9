"""Applying a machine config that needs a reboot: staging, draining, and resuming after an interruption."""

import pulumi
import pytest

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.clients.talos.models import RebootMode, Stage
from talos_stacks.lifecycle.node.config_change import stage_and_reboot, uncordon_node
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.machineconfig.impact import effects_of_texts, with_apply_mode
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.documents import document
from tests.lifecycle.node.hooks import NEEDS_REBOOT, begin_apply, config_of, deploy
from tests.lifecycle.node.outages import leftovers
from tests.memory_cluster.errors import RpcError
from tests.simulator.machine.lab import cancel_when

pytestmark = pytest.mark.slow

HOST = document("StaticHostConfig", name="192.0.2.1", hostnames=["a"])


@pytest.fixture
def memory(empty_memory, monkeypatch):
    return deploy(empty_memory, monkeypatch)


def stage(memory):
    task = memory.task(Outage, "w1")
    return stage_and_reboot(task, config_of("worker", NEEDS_REBOOT), memory.credentials, memory.report)


def has_new_config(machine):
    return machine.config == config_of(machine.role, NEEDS_REBOOT)


@pytest.mark.parametrize("name", ["w1", "cp2"])
async def test_config_takes_effect_after_one_reboot(memory, name):
    finish = await begin_apply(memory, name, NEEDS_REBOOT, rebootMode="powercycle")
    assert has_new_config(memory[name])
    assert [request.mode for request in memory.requests("Reboot")] == [RebootMode.POWERCYCLE.value]
    assert leftovers(memory, name) == []
    await finish()
    assert leftovers(memory, name, ignoring="") == []


async def test_next_update_removes_cordon_of_interrupted_update(memory):
    await cancel_when(stage(memory), lambda: memory.requests("Reboot"), "the reboot")
    memory.clock.advance(1)
    assert "unschedulable" in leftovers(memory, "w1")
    assert await uncordon_node(memory.task(Outage, "w1"), memory.credentials, memory.wait_options())
    assert leftovers(memory, "w1") == []
    assert has_new_config(memory["w1"])


async def test_full_disk_leaves_the_node_unchanged_and_uncordoned(memory):
    memory.fail("ApplyConfiguration", RpcError(Code.UNKNOWN, "no space left on device"))
    with pytest.raises(TalosError, match="no space left on device"):
        await stage(memory)
    assert not memory.requests("Reboot") and not has_new_config(memory["w1"])
    assert leftovers(memory, "w1") == []


@pytest.mark.parametrize(
    ("mode", "patch", "reboots"),
    [("auto", HOST, False), ("reboot", HOST, True), ("staged", NEEDS_REBOOT, False), ("auto", NEEDS_REBOOT, True)],
    ids=["live", "forced", "staged", "needed"],
)
async def test_predicted_reboots_are_those_that_happen(memory, mode, patch, reboots):
    effects = effects_of_texts(config_of("worker"), config_of("worker", patch), DEFAULT_TALOS.minor)
    (predicted,) = with_apply_mode(effects, mode, DEFAULT_TALOS.minor)
    finish = await begin_apply(memory, "w1", patch, applyMode=mode)
    await finish()
    assert (predicted.impact is Impact.REBOOT) == memory["w1"].boots - 1 == reboots


async def test_config_that_breaks_the_node_still_reaches_the_state(memory):
    """The hook lets the apply proceed, so that the config is in the state and reverting it is a change."""
    memory["w1"].booting_seconds = 1000
    await begin_apply(memory, "w1", NEEDS_REBOOT)
    assert has_new_config(memory["w1"]) and memory["w1"].stage is Stage.BOOTING and leftovers(memory, "w1") == []


async def test_previously_ready_node_must_become_ready_again(memory):
    finish = await begin_apply(memory, "w1", NEEDS_REBOOT, timeout=30)
    memory["w1"].unmet = ("nodeReady",)  # its Lease is still renewed
    expected = r"for the node to be running and ready; last seen: the machine stage is running \(nodeReady"
    with pytest.raises(NotReady, match=expected):
        await finish()


async def test_next_update_waits_for_pending_reboot_and_uncordons(memory, monkeypatch):
    monkeypatch.setattr(pulumi.log, "info", lambda line, **_: memory.report(line))
    memory["w1"].stop_seconds = 20
    await cancel_when(stage(memory), lambda: memory["w1"].stage is Stage.REBOOTING, "the rebooting stage")
    await begin_apply(memory, "w1", NEEDS_REBOOT)
    assert any("the node to finish rebooting" in line for line in memory.lines)
    assert has_new_config(memory["w1"]) and len(memory.requests("Reboot")) == 1
    assert leftovers(memory, "w1") == []
