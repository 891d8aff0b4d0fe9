"""A transient Kubernetes API error never leaves a node cordoned, and only our own cordons are lifted."""

from types import SimpleNamespace

import pytest
from talos_stacks.components.rollout.machine_change import PowerBehavior

from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, TALOSCTL_CORDON
from tests.lifecycle.node.hooks import NEEDS_REBOOT, begin_apply, deploy, new_rollout
from tests.lifecycle.node.outages import leftovers, mark_upgrade, refusal, run
from tests.memory_cluster.errors import HttpError, LostConnectionError

pytestmark = pytest.mark.slow


@pytest.fixture
def deployed(empty_memory, monkeypatch):
    return deploy(empty_memory, monkeypatch)


def fail_uncordon(memory, *statuses):
    """Fail the next uncordon calls with these HTTP statuses (None: no response)."""
    for status in statuses:
        memory.fail("uncordon", HttpError(status) if status else LostConnectionError(), times=1)


def power_of(memory, **behavior):
    async def is_running(name):
        return memory[name].is_on

    return PowerBehavior(is_running=is_running, **behavior)


async def test_config_reboot_retries_the_uncordon(deployed):
    fail_uncordon(deployed, 500, None, 429)
    finish = await begin_apply(deployed, "w1", NEEDS_REBOOT)
    await finish()
    assert (deployed.changes.count("Reboot w1"), leftovers(deployed, "w1")) == (1, [])
    assert len(deployed.requests("uncordon")) == 4


async def test_talos_upgrade_retries_the_uncordon(memory):
    fail_uncordon(memory, 503, None)
    await run(memory, "upgrade", "w1", timeout=40)
    assert (leftovers(memory, "w1"), len(memory.requests("uncordon"))) == ([], 3)


@pytest.mark.parametrize("is_cordoned", [True, False], ids=["cordoned", "only annotated"])
async def test_cordon_of_talosctl_survives_an_upgrade_with_a_warning(memory, is_cordoned):
    memory.kubernetes.cordon("w1", TALOSCTL_CORDON)
    if not is_cordoned:
        memory.kubernetes.uncordon("w1")
    await run(memory, "upgrade", "w1")
    assert leftovers(memory, "w1") == (["unschedulable"] if is_cordoned else [])
    assert any("w1: talosctl has cordoned it" in warning for warning in memory.warnings) is is_cordoned


async def test_permanent_api_error_fails_the_upgrade_until_the_next_update(memory):
    fail_uncordon(memory, 403)
    assert "injected error" in await refusal(memory, "upgrade", "w1")
    await run(memory, "upgrade", "w1")
    assert leftovers(memory, "w1") == []


@pytest.mark.parametrize("hook", ["after_update", "on_error"])
async def test_apply_without_reboot_removes_an_earlier_cordon(deployed, hook):
    deployed.kubernetes.cordon("w1", CORDON)
    finish = await begin_apply(deployed, "w1", applyMode="no_reboot")
    await finish(hook)
    assert leftovers(deployed, "w1") == []


async def test_node_is_drained_and_shut_down_then_uncordoned(deployed):
    power = power_of(deployed, powers_off=lambda _: True, starts_stopped_machines=True)
    hooks = new_rollout(deployed, power).machine_gates
    await hooks.before_update[-1](SimpleNamespace(name="w1"))
    assert not deployed["w1"].is_on, "a provider that finds the machine running does not start it"
    assert deployed.changes.count("Shutdown w1") == 1 and leftovers(deployed, "w1") == [CORDON, "unschedulable"]
    deployed["w1"].boot(at_once=False)
    await hooks.after_update[-1](SimpleNamespace(name="w1"))
    assert leftovers(deployed, "w1") == []


async def test_stopped_control_planes_are_started_without_quorum(deployed):
    stopped = [deployed["cp2"], deployed["cp3"]]
    for machine in stopped:
        machine.power_off()
    rollout = new_rollout(deployed, power_of(deployed), timeout=30)
    for machine in stopped:  # one after the other, as with --parallel 1
        await rollout.machine_gates.before_update[-1](SimpleNamespace(name=machine.name))
        machine.boot(at_once=False)
        await rollout.machine_gates.after_update[-1](SimpleNamespace(name=machine.name))
    assert [machine.stage for machine in stopped] == [Stage.RUNNING, Stage.RUNNING]
    await rollout.probe.wait_for_cluster()


@pytest.mark.parametrize(
    ("annotations", "left"),
    [((CORDON,), []), ((), ["unschedulable"]), ((CORDON,), [ANNOTATION])],
    ids=["ours", "the operator's", "unfinished upgrade"],
)
async def test_update_ends_by_removing_only_our_stale_cordons(deployed, annotations, left):
    deployed.kubernetes.cordon("w1", *annotations)
    if ANNOTATION in left:
        mark_upgrade(deployed, "w1", boot="earlier")
    await new_rollout(deployed).remove_leftover_cordons()
    assert leftovers(deployed, "w1") == left


@pytest.mark.parametrize(("manager", "left"), [("ours", []), ("kubectl", ["unschedulable"])])
@pytest.mark.parametrize("step", ["end of the update", "config apply"])
async def test_stale_annotation_does_not_lift_a_later_cordon(deployed, manager, left, step):
    deployed.kubernetes.cordon("w1", CORDON)
    if manager == "kubectl":
        deployed.kubernetes.uncordon("w1")
        deployed.kubernetes.cordon("w1")
    if step == "config apply":
        finish = await begin_apply(deployed, "w1", applyMode="no_reboot")
        await finish()
    else:
        await new_rollout(deployed).remove_leftover_cordons()
    assert leftovers(deployed, "w1") == left
