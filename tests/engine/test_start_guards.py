"""Pulumi does not start if its plugins would log a secret, or send one to another server."""

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, PulumiError
from talos_stacks.engine import backend, command, stack, updates
from talos_stacks.engine.flags import is_preview
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.stack_file import StackFile

STACK = PulumiStack(Path("pulumi"), "mine")


@pytest.fixture
def started(monkeypatch):
    result = Mock()
    monkeypatch.setattr(stack, "run_pulumi", result)
    monkeypatch.setattr(backend, "pulumi_executable", lambda: STACK.executable)
    return result


def deploy(monkeypatch, package, parent=tokens.CLUSTER, **inputs):
    token = f"pulumi:providers:{package}"
    provider = {"urn": f"urn:pulumi:mine::talos-stacks::{parent}${token}::mine", "type": token, "inputs": inputs}
    monkeypatch.setattr(PulumiStack, "deployment", lambda _: {"resources": [provider]})


@pytest.mark.parametrize(
    ("flags", "value"),
    [
        (["--logflow"], ""),
        (["--logflow=1"], ""),
        (["--logflow=True"], ""),
        (["--logflow=t"], ""),
        ([], "TRUE"),
        ([], "1"),
    ],
)
def test_logflow_is_rejected_in_every_spelling_and_on_every_path(flags, value, started, monkeypatch, capsys):
    monkeypatch.setenv("PULUMI_OPTION_LOGFLOW", value)
    for name in ("up", "preview"):
        assert command.main([name, *flags]) == 1
        assert "private keys in plaintext" in capsys.readouterr().err
    with pytest.raises(PulumiError, match="private keys in plaintext"):
        STACK.run("preview", *flags)
    with pytest.raises(CliError, match="private keys in plaintext"):
        updates.run(StackFile("mine", Path("Pulumi.mine.yaml"), {}), "destroy", *flags)
    started.assert_not_called()


def test_variable_that_turns_logflow_off_is_accepted(started):
    STACK.run("preview", "-v=9", environment={"PULUMI_OPTION_LOGFLOW": "false"})
    started.assert_called_once()


@pytest.mark.parametrize("arguments", ["refresh", "-v 3 down", "import a b c", "up -yr", "preview --refresh=1"])
@pytest.mark.parametrize(
    ("package", "parent", "name"),
    [
        ("scaleway", tokens.FOUNDATION, "SCW_API_URL"),
        ("scaleway", tokens.CLUSTER, "SCW_INSECURE"),
        ("openstack", tokens.CLUSTER, "OS_CACERT"),
        ("proxmoxve", tokens.CLUSTER, "PROXMOX_VE_ENDPOINT"),
    ],
)
def test_variable_cannot_redirect_a_provider_in_the_state(*, arguments, package, parent, name, started, monkeypatch):
    deploy(monkeypatch, package, parent)
    with pytest.raises(PulumiError, match=f"run `unset {name}`"):
        STACK.run(*arguments.split(), environment={name: "https://elsewhere.example.net"})
    started.assert_not_called()


@pytest.mark.parametrize(
    ("parent", "arguments", "url"),
    [(tokens.CLUSTER, "refresh", "old"), (tokens.CLUSTER, "stack import", "new"), ("my:own:Part", "refresh", "new")],
)
def test_variable_that_redirects_nothing_of_the_stack_is_accepted(parent, arguments, url, started, monkeypatch):
    deploy(monkeypatch, "openstack", parent, authUrl="old")
    STACK.run(*arguments.split(), environment={"OS_AUTH_URL": url})
    started.assert_called_once()


@pytest.mark.parametrize(
    ("words", "opens"),
    [(["up"], True), (["destroy", "--target", "urn"], True), (["destroy"], False), (["preview"], False)],
)
def test_ports_are_left_to_the_provider_only_in_a_whole_destroy(words, opens):
    assert command._needs_open_ports(words) is opens


@pytest.mark.parametrize(
    ("arguments", "variables", "is_rejected"),
    [
        ("up", {}, False),
        ("up", {"PULUMI_OPTION_REFRESH": "true"}, True),
        ("stack export", {"PULUMI_OPTION_REFRESH": "true", "PULUMI_OPTION_LOGFLOW": "true"}, False),
        ("--stack config destroy", {}, True),
        ("--option-of-a-later-release value destroy", {}, True),
    ],
)
def test_only_a_command_that_starts_the_providers_of_the_state_is_checked(
    arguments, variables, is_rejected, started, monkeypatch
):
    deploy(monkeypatch, "openstack")
    with pytest.raises(PulumiError, match="OS_CACERT") if is_rejected else nullcontext():
        STACK.run(*arguments.split(), environment={"OS_CACERT": "other.pem", **variables})
    assert started.called is not is_rejected


@pytest.mark.parametrize(
    ("arguments", "unlocks"), [("up", True), ("stack import", True), ("preview", False), ("preview --stack up", False)]
)
def test_only_a_command_that_takes_the_lock_removes_it_after_a_signal(arguments, unlocks, monkeypatch):
    monkeypatch.setattr(stack, "pulumi_environment", lambda *_: {})
    assert bool(stack.prepare_launch(STACK.executable, arguments.split()).unlock) is unlocks


def test_preview_is_recognized_by_its_command_and_not_by_a_value():
    commands = ["preview", "-v 3 pre", "up", "--stack preview refresh"]
    assert [words for words in commands if is_preview(words.split())] == commands[:2]
