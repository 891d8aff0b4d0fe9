"""`destroy` and the updates recover an interrupted run, which can delete a VM, only after a confirmation."""

import json

import pytest

from tests.cli.answers import assert_declined
from tests.cli.destroy.support import DESTROY, targets
from tests.cli.updates import Keyboard
from tests.lifecycle.updates.proxmox_host import VM, vm
from tests.state.entries import membership


@pytest.fixture(autouse=True)
def orphan(pulumi, host):
    """An update was killed after Proxmox VE had created VM 122."""
    host.guests[122] = "w-2"
    pulumi.pending = [{"type": "creating", "resource": vm("w-2", 122)}]


def test_declined_destroy_deletes_no_orphan(run, pulumi, host, monkeypatch):
    assert_declined(run, monkeypatch, DESTROY, name="lab", observe=lambda: ([*host.guests], pulumi.changes))


def test_first_question_names_the_orphan_and_the_second_one_the_cluster(run, pulumi, host, monkeypatch):
    at_questions = []
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n", lambda: at_questions.append(([*host.guests], pulumi.changes))))
    code, _, err = run(*DESTROY)
    assert at_questions == [([121, 122], []), ([121], ["refresh"])]
    first, second, _ = err.split("Type lab")
    assert "w-2" in first and "w-1" in second
    assert (code, pulumi.changes) == (0, ["refresh", "destroy"])


def test_orphan_that_appears_during_the_question_is_not_deleted(run, pulumi, host, monkeypatch):
    host.guests[123] = "w-3"
    creation = {"type": "creating", "resource": vm("w-3", 123)}
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n", lambda: pulumi.pending.append(creation)))
    assert (run(*DESTROY)[0], [*host.guests], pulumi.changes) == (1, [121, 122, 123], [])


def test_nobody_is_asked_to_recover_an_update_that_may_still_run(run, pulumi, tmp_path, monkeypatch):
    locks = tmp_path / ".pulumi/locks/organization/talos-stacks/lab"
    locks.mkdir(parents=True)
    holder = {"hostname": "elsewhere", "pid": 7, "username": "ci", "timestamp": "2026-01-01T00:00:00Z"}
    (locks / "1.json").write_text(json.dumps(holder))
    monkeypatch.setattr("sys.stdin", Keyboard("lab\n"))
    code, _, err = run(*DESTROY)
    assert (code, pulumi.changes) == (1, []) and "elsewhere" in err and "Type lab" not in err


def test_machine_whose_deletion_was_abandoned_is_refreshed_first(run, pulumi):
    pulumi.pending += [{"type": "deleting", "resource": item} for item in (VM, membership("w-1", "10.30.0.121"))]
    assert (run(*DESTROY, "--yes")[0], pulumi.changes) == (0, ["refresh", "refresh", "destroy"])
    assert targets(pulumi.writes[1]) == [VM["urn"]]


@pytest.mark.parametrize("command", [("up",), ("replace", "w-1")])
@pytest.mark.parametrize("answer", ["n", "y"])
def test_update_asks_before_it_deletes_an_orphan(run, host, monkeypatch, command, answer):
    at_questions = []
    monkeypatch.setattr("sys.stdin", Keyboard(f"{answer}\n", lambda: at_questions.append([*host.guests])))
    _, out, _ = run(*command, "--stack", "lab")
    assert at_questions[0] == [121, 122] and "interrupted while creating: VmLegacy w-2" in out
    assert (122 in host.guests) is (answer == "n")
