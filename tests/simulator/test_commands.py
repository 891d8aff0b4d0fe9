"""`talos-stacks rehearse` and `lab` select projects and stacks like other commands, and share the alias's code."""

import argparse
import shutil
from contextlib import nullcontext
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.simulator import cli as alias
from talos_stacks.simulator import commands
from tests.checkout import ROOT


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The current directory: a project whose only stack is home."""
    shutil.copy(ROOT / "Pulumi.yaml", tmp_path)
    shutil.copy(ROOT / "Pulumi.lab.yaml", tmp_path / "Pulumi.home.yaml")
    monkeypatch.chdir(tmp_path)
    for variable in ("LAB_HOME", "PULUMI_STACK", "TARGET"):
        monkeypatch.delenv(variable, raising=False)
    return tmp_path


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[argparse.Namespace]:
    """The options of each action, which does nothing."""
    recorded: list[argparse.Namespace] = []
    for action in commands.HANDLERS:
        monkeypatch.setitem(commands.HANDLERS, action, lambda options: recorded.append(options) or 0)
    return recorded


@pytest.mark.parametrize(
    ("line", "alias_line"),
    [
        ("rehearse", "up home"),
        ("rehearse --stack other --from-rev main --verbose", "up other --from-rev main --verbose"),
        ("rehearse --snapshot it.db --identity key", "restore home it.db --identity key"),
        ("lab start", "start home"),
        ("lab shell", "shell home"),
        ("lab status", "status home"),
        ("lab status --all", "status"),
        ("lab down --keep", "down home --keep"),
        ("lab down --all", "down"),
        ("lab fault cp drop every=3", "fault home cp drop every=3"),
        ("lab power cp off", "power home cp off"),
        ("lab join cp", "join home cp"),
    ],
)
def test_command_and_its_alias_do_the_same(line, alias_line, project, calls):
    assert main(line.split()) == alias.main(alias_line.split()) == 0
    options, alias_options = map(vars, calls)
    assert alias_options.items() <= options.items()


def test_stack_comes_from_the_environment_and_the_lab_is_in_the_named_project(project, calls, monkeypatch):
    monkeypatch.setenv("PULUMI_STACK", "other")
    monkeypatch.setenv("TARGET", "x86_64")
    monkeypatch.chdir(ROOT)
    assert main(["rehearse", "--project", str(project)]) == 0
    assert (calls[0].stack, calls[0].home, calls[0].from_rev) == ("other", project / ".lab", "")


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
