"""A first config is applied with `auto`, and only later changes with `rollout.applyMode`."""

import pulumi
import pytest

from components.rollout.first_configuration import choose_apply_mode, leave_maintenance_mode
from components.state.deployed import AppliedConfig, DeployedState
from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import Machine
from tests.simulator.machine.conftest import lab
from tests.simulator.machine.lab import until

__all__ = ["lab"]


def deployed(mode, **fields):
    return DeployedState({"a": AppliedConfig("urn::a", "10.0.0.1", "old", mode=mode)}, **fields)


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
    state = DeployedState()
    state.read(pulumi.StateMigrationArgs("urn::parent", [{**apply, "inputs": {"applyMode": "staged"}}]))
    assert state.nodes["a"].mode == "staged"


async def configure(lab, machine, mode, configuration):
    inputs = {"applyMode": mode, "machineConfigurationInput": configuration}
    await leave_maintenance_mode(Machine("a", machine.hardware.address), inputs, lab.credentials(), WaitOptions())


@pytest.mark.parametrize(("version", "mode"), [("v1.12.11", "no_reboot"), ("v1.13.9", "staged")])
async def test_unexpectedly_new_machine_leaves_maintenance_mode(lab, version, mode):
    machine = await lab.in_maintenance("a", 11, talos_version=version)
    await configure(lab, machine, mode, lab.configuration("a"))
    await until(lambda: lab.events("install"), "the installation")
    assert len(lab.events("configuration")) == 1


async def test_auto_is_left_to_the_provider(lab):
    await configure(lab, await lab.in_maintenance("a", 11), "auto", lab.configuration("a"))
    assert lab.events("call") == []


@pytest.mark.parametrize("version", ["v1.12.11", "v1.13.9"])
async def test_invalid_configuration_is_not_retried(lab, version):
    machine = await lab.in_maintenance("a", 11, talos_version=version)
    with pytest.raises(TalosError, match="nope"):
        await configure(lab, machine, "staged", "machine:\n  nope: 1\n")
    assert len(lab.events("configuration-refused")) == 1
