"""`talos-stacks rehearse` and `lab` select projects and stacks like other commands."""

import inspect
import shutil
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.simulator import commands
from tests.checkout import ROOT


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The current directory: a project whose only stack is home."""
    shutil.copy(ROOT / "Pulumi.yaml", tmp_path)
    shutil.copy(ROOT / "Pulumi.lab.yaml", tmp_path / "Pulumi.home.yaml")
    monkeypatch.chdir(tmp_path)
    for variable in ("LAB_HOME", "PULUMI_STACK"):
        monkeypatch.delenv(variable, raising=False)
    return tmp_path


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[dict]:
    """The selection and the arguments of each action, which does nothing."""
    recorded: list[dict] = []

    def record(action, handler, lab, **arguments):
        inspect.signature(handler).bind(lab, **arguments)
        recorded.append({"action": action, **vars(lab), **arguments})
        return 0

    for action, handler in commands.HANDLERS.items():
        monkeypatch.setitem(commands.HANDLERS, action, partial(record, action, handler))
    return recorded


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("rehearse", {"action": "rehearse", "stack": "home"}),
        ("rehearse --stack other --from-rev main --verbose", {"stack": "other", "from_rev": "main", "verbose": True}),
        ("rehearse --snapshot it.db --identity key", {"snapshot": "it.db", "identity": Path("key")}),
        ("lab status", {"action": "status", "stack": "home"}),
        ("lab status --all", {"stack": ""}),
        ("lab down --keep", {"stack": "home", "keep": True}),
        ("lab power cp off", {"machine": "cp", "state": "off"}),
        ("lab add east west", {"guests": ("east", "west")}),
        ("lab fault cp drop every=3", {"fault": "drop", "values": ("every=3",), "clear": False}),
        ("lab host pve2 down", {"host": "pve2", "state": "down"}),
        ("lab migrate cp pve2", {"node": "cp", "host": "pve2"}),
        ("lab join cp", {"machine": "cp"}),
    ],
)
def test_action_gets_its_stack_and_arguments(line, expected, project, calls):
    assert main(line.split()) == 0
    assert expected.items() <= calls[0].items()


def test_stack_comes_from_the_environment_and_the_lab_is_in_the_named_project(project, calls, monkeypatch):
    monkeypatch.setenv("PULUMI_STACK", "other")
    monkeypatch.chdir(ROOT)
    assert main(["rehearse", "--project", str(project)]) == 0
    assert (calls[0]["stack"], calls[0]["home"], calls[0]["from_rev"]) == ("other", project / ".lab", "")


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("lab down --all --stack home", "--all selects every lab; remove it or --stack home"),
        ("lab down --stack ../home", "'../home' is not a valid stack name"),
        ("lab run", "missing command; put it after --"),
        ("lab run home -- true", "name the stack with --stack: talos-stacks lab run --stack home -- true"),
        ("lab shell", "the lab for stack home is not running"),
        ("rehearse --stack hom", "no stack hom in "),
        ("rehearse --identity key", "--identity decrypts a snapshot; add --snapshot FILE"),
        ("rehearse --snapshot it.db --from-rev main", "--snapshot creates the cluster from the working tree"),
    ],
)
def test_invalid_request_starts_nothing(line, error, project, capsys):
    assert main(line.split()) == 1
    assert capsys.readouterr().err.startswith(f"error: {error}")
    assert not (project / ".lab").exists()


@pytest.mark.parametrize(
    ("command", "is_suggested"),
    [
        ("pulumi up", True),
        ("pulumi up --message recover", True),
        ("talos-stacks recover", False),
    ],
)
def test_recovery_is_suggested_unless_it_has_just_failed(command, is_suggested, project, monkeypatch, capsys):
    monkeypatch.setattr(commands, "_start", lambda _: None)
    monkeypatch.setattr(commands, "current_credentials", lambda _: nullcontext())
    monkeypatch.setattr(commands, "execute", lambda *_: 1)
    monkeypatch.setattr(commands.bringup, "was_killed", lambda _: True)
    assert main(["lab", "run", "--", *command.split()]) == 1
    assert ("Recover the stack" in capsys.readouterr().err) is is_suggested
