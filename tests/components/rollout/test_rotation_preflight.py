"""A rotation begins only if no node would stop it."""

import pulumi
import pytest
from talos_stacks.components.update import checks
from talos_stacks.components.update.checks import require_rotatable_nodes

from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from tests.components.rollout.memory_stack import NEEDS_REBOOT, config_of
from tests.lifecycle.hooks.support import COMMANDS, Commands

pytestmark = pytest.mark.slow

KINDS = ("talos", "kubernetes", "token")
"""The etcd CA needs a newer cluster, which tests/lifecycle/rotation/test_etcd_ca.py has."""


def is_dead(memory):
    memory["w1"].power_off()


def has_staged_config(memory):
    memory["w1"].staged_config = config_of("worker", NEEDS_REBOOT)


def is_another_machine(memory):
    memory["w1"].config = ""
    memory["w1"].hostname = "stranger"


def has_no_kubelet(memory):
    memory["w1"].services["kubelet"] = ("Failed", False, "the service has stopped")


def has_failing_api_server(memory):
    memory["cp1"].is_api_ready = False


def is_cut_off(memory):
    memory.kubernetes.annotations("w1")[UNVERIFIED] = "true"
    memory.kubernetes.renew_lease = lambda _: None


def is_reset(memory):
    memory["w1"].enter_maintenance()


STOPPED = {
    is_dead: KINDS,
    has_staged_config: KINDS,
    is_another_machine: KINDS,
    has_no_kubelet: ("kubernetes", "token"),
    has_failing_api_server: ("kubernetes", "token"),
    is_cut_off: ("kubernetes", "token"),
    is_reset: (),
}


async def check(stack, kind, replaced=(), rollout=None):
    stack.start_update(rollout=rollout)
    secrets = stack.topology.secrets
    secrets = secrets.model_copy(update={"rotations": secrets.rotations.model_copy(update={kind: 1})})
    topology = stack.topology.model_copy(update={"secrets": secrets})
    await require_rotatable_nodes(topology, stack.state, replaced, stack.memory.credentials.roster)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("condition", STOPPED)
async def test_rotation_does_not_begin_if_a_node_would_stop_it(stack, condition, kind):
    condition(stack.deploy())
    if kind in STOPPED[condition]:
        with pytest.raises(pulumi.RunError, match=rf"(?s)\(192.0.2.\d\).*set secrets.rotations.{kind} to 0"):
            await check(stack, kind)
    else:
        await check(stack, kind)
    assert stack.memory.changes == []


@pytest.mark.parametrize("condition", [is_dead, has_no_kubelet])
@pytest.mark.parametrize("way_out", ["replace", "retire"])
async def test_worker_that_leaves_does_not_stop_it(stack, condition, way_out):
    condition(stack.deploy(workers=2))
    stack.node_settings["w1"] = {"retire": way_out == "retire"}
    await check(stack, "token", replaced=["w1"] if way_out == "replace" else [])
    assert stack.memory.requests("MachineConfigs w2")


async def test_rotation_that_has_begun_is_not_checked_again(stack):
    is_dead(stack.deploy())
    stack.state.started_rotations["talos"] = 1
    await check(stack, "talos")
    assert stack.memory.calls == []


async def test_rotation_begins_the_rollout_before_it_stores_a_secret(stack, monkeypatch, tmp_path):
    commands = Commands(stack.deploy(), monkeypatch, tmp_path)
    commands.failing.add("beforeRollout")
    monkeypatch.setattr(checks, "admin_candidates", lambda _: [stack.memory.credentials])
    with pytest.raises(pulumi.RunError, match="the hook beforeRollout failed"):
        await check(stack, "talos", rollout={"hooks": COMMANDS})
    assert commands.calls == ["beforeRollout"]
