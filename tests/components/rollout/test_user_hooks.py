"""The user's hooks in an update: inside each node's turn, and as functions of a program."""

from functools import partial
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.inputs.topology import load_topology

from talos_stacks import HooksArgs, RolloutArgs
from talos_stacks.cli.commands.preview import text
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.planning.summary import Preview
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.lifecycle.rollout.reboot import RollingReboot
from talos_stacks.lifecycle.rollout.scheduler import RolloutStopped
from talos_stacks.state.report import ProgramReport
from talos_stacks.topology import TopologyError, load
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.docs.outputs import assert_documented
from tests.examples import lab_cluster
from tests.lifecycle.hooks.support import COMMANDS, Commands
from tests.lifecycle.node.outages import NEW_VERSION

ROLLOUT = {"hooks": COMMANDS}


@pytest.fixture
def commands(stack, monkeypatch, tmp_path):
    return Commands(stack.deploy(workers=2), monkeypatch, tmp_path)


def outage(name, reason):
    return [f"beforeNode {name} {reason}", f"afterNode {name} {reason} succeeded"]


async def test_steps_that_share_a_drain_are_one_outage(stack, commands):
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION, rollout=ROLLOUT)
    await stack.change_machine("w1")
    assert stack.steps.index("Reboot w1") < stack.steps.index("uncordon w1") < stack.steps.index(commands.calls[-1])
    assert commands.calls == ["beforeRollout", *outage("w1", "power-off")]


async def test_provider_runs_the_first_hook_of_an_upgrade_and_the_program_the_last(stack, commands):
    stack.start_update(version=NEW_VERSION, rollout=ROLLOUT)
    for name in ("w1", "w2"):
        await stack.upgrade(name)
    await OutcomeCheck(stack.topology, stack.memory.credentials, stack.memory.wait_options()).require_nothing_open()
    nodes = [*outage("w1", "upgrade"), *outage("w2", "upgrade")]
    assert commands.calls == ["beforeRollout", *nodes, "afterRollout succeeded"] and commands.owed == []


async def test_change_without_an_outage_has_only_the_hooks_of_the_rollout(stack, commands):
    stack.start_update("machine: {sysctls: {vm.swappiness: '1'}}", rollout=ROLLOUT)
    await stack.apply_config("w1")
    assert commands.calls == ["beforeRollout"]


@pytest.mark.parametrize("hook", ["beforeNode", "afterNode"])
async def test_failed_hook_stops_the_rollout(stack, commands, hook):
    commands.failing.add(hook)
    stack.start_update(NEEDS_REBOOT, rollout=ROLLOUT)
    with pytest.raises(OperationError, match=f"the hook {hook} failed"):
        await stack.apply_config("w1")
    with pytest.raises(RolloutStopped):
        await stack.apply_config("w2")
    assert [call.split()[0] for call in commands.calls] == ["beforeRollout", "beforeNode", "afterNode"]


async def test_node_that_does_not_come_back_gets_its_last_hook(stack, commands):
    stack.start_update(rollout=ROLLOUT)
    await stack.before_change("w1")
    stack.rollout._machines._power = type(stack.rollout._machines._power)()  # The platform reports nothing.
    with pytest.raises(NotReady):
        await stack.after_change("w1")
    assert commands.calls[-1] == "afterNode w1 power-off failed"


async def test_failed_deletion_of_a_machine_fails_the_rollout(stack, commands):
    stack.start_update("machine: {sysctls: {vm.swappiness: '1'}}", rollout=ROLLOUT)
    await stack.apply_config("w1")
    await stack.rollout._machines.on_error(SimpleNamespace(name="w3", failed_operation="delete"))
    await OutcomeCheck(stack.topology, stack.memory.credentials, stack.memory.wait_options()).require_nothing_open()
    assert commands.calls == ["beforeRollout", "afterRollout failed"]


async def test_reboot_runs_the_same_hooks(stack, commands):
    stack.start_update(rollout=ROLLOUT)
    memory = stack.memory

    async def no_update():
        pass

    reboot = RollingReboot(stack.topology, memory.machines, memory.credentials, memory.wait_options())
    await reboot.run(["w1", "w2"], no_update)
    assert commands.calls == ["beforeRollout", *outage("w1", "reboot"), *outage("w2", "reboot")]


def test_plan_shows_the_hooks_of_the_manual():
    hooks = {
        "beforeRollout": ["hooks/notify", "$(HOOK_CLUSTER) begins"],
        "beforeNode": ["hooks/silence", "start", "$(HOOK_NODE)"],
        "afterNode": ["hooks/silence", "end", "$(HOOK_NODE)"],
        "afterRollout": ["hooks/notify", "$(HOOK_CLUSTER) $(HOOK_RESULT)"],
    }
    report = ProgramReport(hooks=load(lab_cluster() | {"rollout": {"hooks": hooks}}).rollout.hooks.describe())
    assert_documented("plan-hooks", "\n".join(text.lines(Preview("lab", report=report, is_incomplete=True))))
    assert list(text.lines(Preview("lab", report=report))) == ["no changes in lab"]


def silence(event):
    raise AssertionError(event)


def test_function_of_a_program_becomes_a_command():
    topology = load_topology(lab_cluster() | {"rollout": RolloutArgs(hooks=HooksArgs(before_node=silence))})
    assert topology.rollout.hooks.commands == {
        "beforeNode": ("python", "-m", "talos_stacks.hooks", f"{__name__}:silence")
    }


@pytest.mark.parametrize("function", [lambda _: None, partial(silence), print])
def test_function_that_no_other_process_can_import_is_rejected(function):
    with pytest.raises(pulumi.RunError, match=r"rollout\.hooks\.afterNode: is a function that no other process"):
        load_topology(lab_cluster() | {"rollout": {"hooks": {"afterNode": function}}})


@pytest.mark.parametrize(
    ("command", "problem"),
    [
        (["hooks/noout set $(HOOK_NODE)"], "begins with a shell line"),
        (["hooks/noout", "${HOOK_NODE}"], r"write it as \$\(HOOK_NODE\)"),
        (["sleep", 5], "put it in quotes"),
    ],
)
def test_command_that_a_shell_would_understand_is_rejected(command, problem):
    with pytest.raises(TopologyError, match=problem):
        load(lab_cluster() | {"rollout": {"hooks": {"beforeNode": command}}})
    assert load(lab_cluster() | {"rollout": {"hooks": {"beforeNode": ["sh", "-ec", "echo $HOOK_NODE"]}}})


def test_all_invalid_commands_are_reported_at_once():
    hooks = {
        "beforeRollout": "ceph osd set noout",
        "beforeNode": ["ceph osd set noout"],
        "afterNode": ["notify", "$(HOOK_HOST)"],
        "afterRollout": [],
    }
    with pytest.raises(TopologyError) as raised:
        load(lab_cluster() | {"rollout": {"hooks": hooks}})
    expected = ("is a string", "begins with a shell line", "unknown variable HOOK_HOST", "names no program")
    assert all(text in str(finding) for text, finding in zip(expected, raised.value.findings, strict=True))


@pytest.mark.parametrize("command", [["curl", "$(WEBHOOK)"], ["curl", "${WEBHOOK}"], ["sh", "-c", "curl $(WEBHOOK)"]])
def test_secret_is_never_an_argument(command):
    hooks = {"secrets": {"WEBHOOK": "chat"}, "afterRollout": ["sh", "-c", 'echo "url = $WEBHOOK" | curl -K -']}
    assert load(lab_cluster() | {"rollout": {"hooks": hooks}})
    with pytest.raises(TopologyError, match="beforeNode: has WEBHOOK in an argument"):
        load(lab_cluster() | {"rollout": {"hooks": hooks | {"beforeNode": command}}})
