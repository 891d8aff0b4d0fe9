"""The hooks around a node's config, when a query of theirs gets no answer."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest

from talos_stacks.clients.talos import Code, NotReady
from tests.components.rollout.memory_stack import NEEDS_REBOOT, config_of
from tests.memory_cluster.errors import RpcError

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("is_repair", [False, True])
async def test_failed_dry_run_stops_the_change_unless_it_may_be_a_repair(stack, is_repair):
    memory = stack.deploy()
    if is_repair:
        memory["w1"].services["kubelet"] = ("Failed", False, "the service has stopped")
    stack.start_update(NEEDS_REBOOT)
    memory.fail("ApplyConfiguration w1", RpcError(Code.INTERNAL, "cannot decode"))
    args = SimpleNamespace(name="w1", new_inputs={"machineConfigurationInput": config_of("worker", NEEDS_REBOOT)})
    hooks = stack.rollout.configuration_gates(None)
    if is_repair:
        await hooks.before_update[-1](args)
        await hooks.on_error[-1](args)
    else:
        with pytest.raises(pulumi.RunError, match=r"w1 was not changed.*cannot decode"):
            await hooks.before_update[-1](args)
    assert stack.has_warned("may reboot without a drain") is is_repair


async def test_new_node_has_to_get_ready_although_talos_calls_no_control_plane_ready(stack, monkeypatch):
    memory = stack.deploy()
    stack.forget("w1")
    stack.start_update()
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.health.HealthProbe.is_ready", AsyncMock(return_value=False))
    memory["w1"].unmet = ("nodeReady",)
    args = SimpleNamespace(name="w1", new_inputs={"machineConfigurationInput": config_of("worker")})
    hooks = stack.rollout.configuration_gates(None)
    await hooks.before_create[-1](args)
    with pytest.raises((NotReady, pulumi.RunError), match="nodeReady"):
        await hooks.after_create[-1](args)
