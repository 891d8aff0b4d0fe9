"""The command that a failed replacement prints finishes it, and erases the node only once."""

import re
import shlex
from datetime import UTC, datetime, timedelta

import pytest

from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core import tokens
from talos_stacks.engine.flags import flag_values
from talos_stacks.engine.invocation import is_targeted
from talos_stacks.state.update_records import BEGUN, begun_output
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.updates import fake_updates
from tests.state.entries import resource

pytestmark = pytest.mark.usefixtures("named_stack")

NODE = "lab-worker-01"
VM = resource(tokens.OPENSTACK_SERVER, NODE, tokens.OPENSTACK_NODE, created="2020-01-01T00:00:00Z")
MEMBERSHIP = resource(tokens.MEMBERSHIP, NODE, created="2020-01-01T00:01:00Z", replaceWith=[VM["urn"]])
UNFINISHED = resource(tokens.MACHINE_SECRETS, "secrets", outputs={BEGUN: begun_output("1", ())})
COMMANDS = [("replace", NODE), ("up", "--replace", VM["urn"]), ("up", f"--replace={VM['urn']}")]


class Replacement:
    """Pulumi's refresh, its check of the targets, and the steps of one VM. Each of ``failing`` is a step that fails."""

    def __init__(self, pulumi, monkeypatch):
        self.failing = set()
        self.has_vm = True
        self.created = 0
        self._pulumi = pulumi
        self._vm = VM
        self._membership = MEMBERSHIP
        self._is_unfinished = False
        self._store()
        fake_updates(monkeypatch)
        monkeypatch.setattr("talos_stacks.cli.commands.up.stack_update.run_update", self._update)
        pulumi.preview = {"steps": [{"op": "replace", "urn": MEMBERSHIP["urn"]}]}
        pulumi.steps["preview"] = lambda launch: self._check_targets(launch.command)

    def drop_membership(self):
        """A VM whose creation failed has none."""
        self._membership = None
        self._store()

    def _store(self):
        entries = [resource(tokens.BOOTSTRAP, "bootstrap"), self._vm, self._membership]
        self._pulumi.resources = [*filter(None, entries), *[UNFINISHED] * self._is_unfinished]

    def _check_targets(self, command):
        is_known = self._vm and (self.has_vm or "--refresh" not in command)
        if VM["urn"] in flag_values(command, "--replace") and not is_known:
            return f"error: Target '{VM['urn']}' could not be found in the stack"
        return None

    def _update(self, launch, *_, **__):
        error = self._check_targets(launch.command) or self._take_steps(launch.command)
        self._is_unfinished = bool(error)
        self._store()
        return UpdateResult(1, error) if error else UpdateResult(0)

    def _take_steps(self, command):
        if "--refresh" in command and not self.has_vm:
            self._vm = None
            self._membership = self._membership and self._membership | {"replaceWith": []}
        if self.has_vm and is_targeted(VM["urn"], flag_values(command, "--replace")):
            self._membership = self._membership and self._membership | {"pendingReplacement": True}
            if "delete" in self.failing:
                return "the VM cannot be deleted"
            self.has_vm = False
            self._vm = self._vm | {"pendingReplacement": True}
        later = (datetime.now(UTC) + timedelta(minutes=1)).isoformat()
        if not self.has_vm:
            if "create" in self.failing:
                return "the VM cannot be created"
            self.has_vm = True
            self.created += 1
            self._vm = VM | {"created": later}
        if "join" in self.failing:
            return "the node does not join"
        self._membership = MEMBERSHIP | {"created": later}
        return None


@pytest.fixture
def replacement(checkout, tmp_path, monkeypatch):
    return Replacement(memory_pulumi(tmp_path, monkeypatch), monkeypatch)


def fail(run, command, cause):
    """Run a command that must fail for this cause, and return the one that it prints."""
    code, out, err = run(*command, "--yes")
    assert code == 1 and cause in out, out + err
    return shlex.split(re.search("resume with: talos-stacks (.*)", out)[1])


def finish(run, command, replacement):
    replacement.failing.clear()
    code, out, err = run(*command, "--yes")
    assert (code, replacement.has_vm, replacement.created) == (0, True, 1), out + err


@pytest.mark.parametrize("command", COMMANDS, ids=["replace", "up", "up with ="])
@pytest.mark.parametrize(("failing", "cause"), [("delete", "deleted"), ("create", "created"), ("join", "not join")])
def test_printed_command_fails_again_and_then_finishes(run, replacement, command, failing, cause):
    replacement.failing = {failing}
    for _ in range(2):
        command = fail(run, command, cause)
    finish(run, command, replacement)


@pytest.mark.parametrize("command", COMMANDS, ids=["replace", "up", "up with ="])
@pytest.mark.parametrize("further_failures", [0, 2])
def test_vm_that_is_gone_after_its_failed_deletion_is_created_again(run, replacement, command, further_failures):
    replacement.failing = {"delete", "create"}
    command = fail(run, command, "deleted")
    replacement.has_vm = False
    for _ in range(further_failures):
        command = fail(run, command, "created")
    finish(run, command, replacement)


def test_replacement_resumes_when_the_state_has_nothing_of_the_node(run, replacement):
    replacement.drop_membership()
    replacement.failing = {"create"}
    finish(run, fail(run, COMMANDS[0], "created"), replacement)


def test_pattern_for_a_vm_that_may_be_gone_matches_no_other_resource(run, replacement, monkeypatch):
    updates = fake_updates(monkeypatch)
    assert run(*COMMANDS[0], "--yes")[0] == 0
    (pattern,) = flag_values(updates.options[0], "--replace")
    others = [f"{VM['urn']}0", VM["urn"].replace(":lab:", ":lab2:"), MEMBERSHIP["urn"]]
    assert [urn for urn in (VM["urn"], *others) if is_targeted(urn, [pattern])] == [VM["urn"]]


def test_misspelled_urn_is_still_left_to_pulumi(run, replacement, monkeypatch):
    updates = fake_updates(monkeypatch)
    run("up", "--replace", f"{VM['urn']}0", "--yes")
    assert flag_values(updates.options[0], "--replace") == [f"{VM['urn']}0"]


@pytest.mark.parametrize("option", [("--replace", "**::lab-worker-*"), ("--target-replace", VM["urn"])], ids=str)
def test_option_that_would_erase_finished_nodes_again_gets_a_warning(run, replacement, option):
    replacement.failing = {"join"}
    assert "erases them again" in run("up", *option, "--yes")[1]
