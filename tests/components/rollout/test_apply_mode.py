"""A first config is applied with `auto`, and only later changes with `rollout.applyMode`."""

import pulumi
import pytest
from talos_stacks.components.talos_resources import choose_apply_mode

from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import AppliedConfig, DeployedState


def deployed(mode, **fields):
    return DeployedState(nodes={"a": AppliedConfig("urn::a", "10.0.0.1", "old", mode=mode)}, **fields)


@pytest.mark.parametrize(
    ("setting", "state", "text", "expected"),
    [
        pytest.param("staged", DeployedState(), "new", "auto", id="new node"),
        pytest.param("no_reboot", deployed("no_reboot", reset_nodes={"a"}), "old", "auto", id="reset node"),
        pytest.param("staged", deployed("auto"), "old", "auto", id="no diff after the first apply"),
        pytest.param("staged", deployed("staged"), "old", "staged", id="no diff after a change"),
        pytest.param("staged", deployed("auto"), "new", "staged", id="first change"),
        pytest.param("no_reboot", deployed("staged"), "new", "no_reboot", id="later change"),
        pytest.param("auto", deployed("staged"), "old", "auto", id="staged change is applied"),
        pytest.param("reboot", deployed("auto"), "new", "auto", id="the rollout reboots"),
    ],
)
async def test_apply_mode_depends_on_the_state_and_the_change(setting, state, text, expected):
    mode = pulumi.Output.from_input(choose_apply_mode(setting, "a", state, pulumi.Output.secret(text)))
    assert await mode.future() == expected
    assert not await mode.is_secret()


def test_apply_mode_is_read_from_the_state():
    apply = {"type": "talos:machine/configurationApply:ConfigurationApply", "urn": "urn::a"}
    state = DeployedState.of(StateIndex([{**apply, "inputs": {"applyMode": "staged"}}]))
    assert state.nodes["a"].mode == "staged"
