"""A first update that has stopped after the bootstrap leaves workers behind, which the next one configures at once."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.hook_pairs import HookPairs
from talos_stacks.components.rollout.hooks import Rollout

from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.components.rollout.support import CONTROL_PLANES, CREDENTIALS, WORKERS, lab_topology

WORKER = WORKERS[0]


@pytest.mark.parametrize(
    ("name", "is_blank", "facts", "needs_slot"),
    [
        pytest.param(WORKER, True, {}, False, id="blank worker"),
        pytest.param(CONTROL_PLANES[0], True, {}, True, id="control plane"),
        pytest.param(WORKER, False, {}, True, id="worker with an unrecorded config"),
        pytest.param(WORKER, True, {"nodes": {WORKER: AppliedConfig("urn", "", "")}}, True, id="reset worker"),
        pytest.param(WORKER, True, {"kubeconfig": ("urn", "")}, True, id="finished cluster"),
        pytest.param(WORKER, True, {"has_imported_secrets": True}, True, id="import"),
        pytest.param(WORKER, True, {"is_migrated": True}, True, id="migrated cluster"),
    ],
)
async def test_only_a_worker_that_the_first_update_has_not_reached_joins_without_a_slot(
    probe, monkeypatch, name, is_blank, facts, needs_slot
):
    monkeypatch.setattr(HookPairs, "begin", begin := AsyncMock())
    monkeypatch.setattr("talos_stacks.components.rollout.config_apply.start_heartbeat", lambda _: None)
    probe.unconfigured = {name} if is_blank else set()
    pulumi.runtime.settings.reset_options()
    state = DeployedState(is_bootstrapped=True, **facts)
    rollout = Rollout(lab_topology(), {}, pulumi.Output.from_input(CREDENTIALS), state=state, probe=probe)
    (hook,) = rollout.configuration_gates(None).before_create
    await hook(SimpleNamespace(name=name, new_inputs={}))
    assert begin.await_args.args[0].needs_slot is needs_slot
