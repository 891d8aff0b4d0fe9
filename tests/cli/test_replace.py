"""`talos-stacks replace` runs like `up`, and erases a node once however often it is resumed."""

import json
import os
import subprocess
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core import tokens
from talos_stacks.engine.launcher import Result
from talos_stacks.engine.planning.replacement import urns_to_replace
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state import StateIndex
from talos_stacks.state.report import start_report
from tests.cli.support import Run
from tests.cli.updates import Updates, fake_updates
from tests.docs.outputs import assert_documented

pytestmark = pytest.mark.usefixtures("named_stack")

NODE = "lab-worker-01"
URN = f"urn:pulumi:lab::talos-stacks::{tokens.MEMBERSHIP}::{NODE}"
MEMBERSHIP = {"urn": URN, "type": tokens.MEMBERSHIP, "created": "2020-01-01T00:00:00.123456789Z"}
BOOTSTRAP = {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.BOOTSTRAP}::bootstrap", "type": tokens.BOOTSTRAP}


def soon() -> str:
    return (datetime.now(UTC) + timedelta(minutes=1)).isoformat()


@dataclass
class Backend:
    """A stack's tags and history, and a state with one node."""

    updates: Updates
    membership: dict[str, Any] = field(default_factory=MEMBERSHIP.copy)
    others: list[dict[str, Any]] = field(default_factory=list)
    tags: dict[str, str] = field(default_factory=dict)
    history: list[dict[str, str]] = field(default_factory=list)

    def run(self, *arguments: str, environment: Any = None, **_: object) -> Result:
        with patch.dict(os.environ, environment or {}):
            start_report()
        output = ""
        match arguments:
            case ("stack", "tag", "set", name, value):
                assert len(name) <= 40
                self.tags[name] = value
            case ("stack", "tag", "get", name):
                output = self.tags.get(name, "")
            case ("stack", "tag", "rm", name):
                del self.tags[name]
            case ("stack", "history", *_):
                output = json.dumps(self.history)
            case ("stack", "export", *_):
                output = json.dumps({"deployment": {"resources": [self.membership, *self.others, BOOTSTRAP]}})
            case ("preview", "--json", *_):
                output = json.dumps({"steps": [{"op": "replace", "urn": URN}] if URN in arguments else []})
        return subprocess.CompletedProcess(arguments, 0, output, "")

    @property
    def erasures(self) -> list[bool]:
        return [URN in options for options in self.updates.options]


@pytest.fixture
def backend(checkout: Path, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch) -> Backend:
    backend = Backend(fake_updates(monkeypatch))
    monkeypatch.setattr(PulumiStack, "run", backend.run)
    return backend


@pytest.fixture
def interrupted(backend: Backend, run: Run) -> Backend:
    backend.updates.results.append(UpdateResult(130))
    code, out, _ = run("replace", NODE, "--yes")
    assert code == 130 and f"To resume, run: talos-stacks replace {NODE} --stack lab" in out
    return backend


def test_unconfirmed_replacement_shows_its_losses_and_leaves_no_trace(backend: Backend, run: Run) -> None:
    code, out, err = run("replace", NODE)
    assert (code, backend.erasures, backend.tags) == (1, [], {})
    assert "pods and local volumes" in out and "confirm with --yes" in err
    assert_documented("plan-replace-node", out)


def test_failed_platform_change_is_refreshed(backend: Backend, run: Run) -> None:
    backend.membership["initErrors"] = [f"updating {URN}: no quota"]
    assert "refreshes the state" in run("replace", NODE, "--yes")[1] and "--refresh" in backend.updates.options[0]


def test_old_machine_is_still_replaced_after_an_interruption(interrupted: Backend, run: Run) -> None:
    assert run("replace", NODE, "--yes")[0] == 0 and interrupted.erasures == [True, True]


def test_new_machine_is_kept_until_the_replacement_has_finished(interrupted: Backend, run: Run) -> None:
    interrupted.membership["created"] = soon()
    interrupted.updates.results.append(UpdateResult(1, "another node is down"))
    assert [run("replace", NODE, "--yes")[0] for _ in range(3)] == [1, 0, 0]
    assert interrupted.erasures == [True, False, False, True]


def test_resumed_replacement_names_the_flag_that_erases_the_new_machine(interrupted: Backend, run: Run) -> None:
    interrupted.membership["created"] = soon()
    assert "--again" in run("replace", NODE, "--yes")[1]


def test_several_nodes_share_one_update_and_each_is_erased_once(backend: Backend, run: Run) -> None:
    other = URN.replace(NODE, "lab-worker-02")
    backend.others.append(MEMBERSHIP | {"urn": other})
    backend.updates.results.append(UpdateResult(130))
    assert (
        f"To resume, run: talos-stacks replace {NODE} lab-worker-02"
        in run("replace", NODE, "lab-worker-02", "--yes")[1]
    )
    backend.membership["created"] = soon()
    assert run("replace", NODE, "lab-worker-02", "--yes")[0] == 0 and backend.tags == {}
    assert backend.erasures == [True, False] and all(other in options for options in backend.updates.options)


def test_new_machine_is_erased_on_request(interrupted: Backend, run: Run) -> None:
    interrupted.membership["created"] = soon()
    assert run("replace", NODE, "--yes", "--again")[0] == 0 and interrupted.erasures == [True, True]


@pytest.mark.parametrize(
    "difference",
    [
        {},
        {"result": "failed"},
        {"kind": "refresh"},
        {"message": f"talos-stacks replace {NODE}"},
        {"startTime": "2020-01-01T00:00:00.000Z"},
    ],
)
def test_only_a_later_successful_up_ends_a_replacement(
    difference: dict[str, str], interrupted: Backend, run: Run
) -> None:
    interrupted.membership["created"] = soon()
    interrupted.history = [{"kind": "update", "result": "succeeded", "message": "", "startTime": soon()} | difference]
    assert run("replace", NODE, "--yes")[0] == 0 and interrupted.erasures == [True, not difference]


@pytest.mark.parametrize("errors", [[], ["creating urn:vm: no valid host"]])
def test_new_vm_that_has_not_joined_is_replaced_only_if_its_creation_failed(errors: list[str]) -> None:
    machine = {"urn": "urn:vm", "created": soon(), "initErrors": errors}
    state = StateIndex([machine, MEMBERSHIP | {"replaceWith": ["urn:vm"], "pendingReplacement": True}])
    assert urns_to_replace(state, NODE, datetime.now(UTC)) == (["urn:vm"] if errors else [])


def test_resumed_replacement_of_an_own_machine_names_only_the_membership() -> None:
    membership = MEMBERSHIP | {"replaceWith": ["urn:server"], "inputs": {"machineUrn": "urn:server"}}
    state = StateIndex([{"urn": "urn:server", "created": soon()}, membership])
    assert urns_to_replace(state, NODE, datetime.now(UTC)) == [MEMBERSHIP["urn"]]
