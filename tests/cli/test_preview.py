"""`preview`: what the engine says and what machines run with, as what it means."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.preview import markdown
from talos_stacks.cli.preview.changes import Changed, Moved, Preview, preview
from talos_stacks.cli.preview.engine import Digest, ask
from talos_stacks.cli.preview.text import lines
from talos_stacks.cli.stackfile import read
from talos_stacks.machineconfig.impact import Impact
from tests.cli.fleet import Fleet

RECORDED = Path(__file__).with_name("drift.json")
"""What `pulumi preview --refresh --json` said in the lab, shortened: somebody gave lab-worker-02 another kubelet, then
another Talos, and reset lab-worker-01."""
EDITED = ("disableManifestsDirectory: true", "disableManifestsDirectory: false")
QUIET = Digest((), (), ())


def seen(fleet: Fleet, *, asks_machines: bool = True) -> Preview:
    """A preview in which the engine finds nothing to do."""
    stack = read("lab", fleet.checkout)
    return preview(stack, QUIET, fleet.state(stack), asks_machines=asks_machines)


@pytest.fixture
def living(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> Fleet:
    """Machines that run with what is on record."""
    fleet.apply()
    recorded = dict(fleet.texts)
    state = fleet.state
    monkeypatch.setattr(fleet, "state", lambda stack: replace(state(stack), configurations=recorded))
    return fleet


def test_what_a_refresh_saw_is_told_by_what_it_means(
    checkout: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine = tmp_path / "pulumi"
    engine.write_text(f"#!/bin/sh\ncat {RECORDED}\n")
    engine.chmod(0o755)
    monkeypatch.setattr("talos_stacks.cli.preview.engine.engine", lambda: engine)
    found = Preview.of("lab", ask(read("lab", checkout), "--refresh"))
    kubelet, worker = "ghcr.io/siderolabs/kubelet", ("lab-worker-02",)
    assert found.kubernetes == (Moved(f"{kubelet}:v1.36.1", f"{kubelet}:v1.36.2", worker),)
    assert found.talos == (Moved("v1.13.8 (613e1592)", "v1.13.9 (613e1592)", worker),)
    assert found.again == ("lab-worker-01",)
    assert found.changes_something and not (found.joining or found.leaving or found.resources)


@pytest.mark.parametrize("reasons", [["1 fault; nothing was changed"], []])
def test_exit_code_of_the_program_is_a_reason_only_if_there_is_no_other(reasons, checkout, tmp_path, monkeypatch):
    exited = "error: an unhandled error occurred: program exited with non-zero exit code: 1"
    diagnostics = [{"severity": "error", "message": f"{message}\n"} for message in (*reasons, exited)]
    (tmp_path / "preview.json").write_text(json.dumps({"diagnostics": diagnostics}))
    engine = tmp_path / "pulumi"
    engine.write_text(f"#!/bin/sh\ncat {tmp_path}/preview.json\n")
    engine.chmod(0o755)
    monkeypatch.setattr("talos_stacks.cli.preview.engine.engine", lambda: engine)
    assert list(ask(read("lab", checkout)).errors) == (reasons or [exited])


def test_a_configuration_that_others_have_edited_is_told_where_the_engine_sees_nothing(living: Fleet) -> None:
    assert not seen(living).changes_something
    living.texts["lab-worker-02"] = living.texts["lab-worker-02"].replace(*EDITED)
    assert not seen(living, asks_machines=False).changes_something
    found = seen(living)
    assert found.changes_something and not found.changed
    (edited,) = found.edited
    assert edited.told == "~ machine.kubelet.disableManifestsDirectory: false -> true"
    assert edited.machines == ("lab-worker-02",)


def test_what_the_next_run_changes_anyway_is_not_said_of_others(living: Fleet) -> None:
    own = living.checkout / "patches/worker/70-own.yaml"
    own.write_text("machine: {sysctls: {vm.max_map_count: '262144'}}\n")
    found = seen(living)
    assert [each.machines for each in found.changed] == [("lab-worker-01", "lab-worker-02")] and not found.edited


def test_a_machine_that_does_not_answer_is_not_taken_for_one_without_a_change(living: Fleet) -> None:
    del living.texts["lab-worker-01"]
    found = seen(living)
    assert found.changes_something and "   lab-worker-01: it is off" in list(lines(found))


MANY = tuple(Changed("", f"+ machine.sysctls.own{number}: 1", Impact.NOTHING, "") for number in range(3000))


@pytest.mark.parametrize("found", [{"changed": MANY}, {"refused": ("\n".join(each.told for each in MANY),)}])
def test_what_is_too_long_for_a_comment_ends_where_a_host_still_takes_it(found: dict[str, Any]) -> None:
    taken = 65_536  # characters, by GitHub; GitLab takes more
    assert sum(len(each.told) for each in MANY) > taken
    text = "\n".join(markdown.lines(Preview("lab", **found)))
    assert taken * 0.9 < len(text) < taken
    assert text.endswith("\n\nThe rest does not fit into a comment: `talos-stacks preview` says it.")
    assert text.count("```") % 2 == 0
