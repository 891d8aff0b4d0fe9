"""Every command that decrypts a stack asks for a missing passphrase: once, in time, and only on a terminal."""

import io
import os
import threading
from unittest.mock import Mock

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend
from talos_stacks.engine.passphrase import PASSPHRASE, ask_for_passphrase
from talos_stacks.project import StackRef
from talos_stacks.simulator.lab.overrides import Passphrase
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.updates import Keyboard

TYPED = "canary-7c41e9d0"
DECRYPTING = [
    "status",
    "status --all",
    "preview",
    "preview --all",
    "up",
    "destroy",
    "diff",
    "kubeconfig",
    "recover",
    "etcd key",
    "etcd snapshot",
    "etcd status",
    "reboot lab-worker-01",
    "pulumi destroy",
    "preview --plans .",
]


@pytest.fixture
def prompt(checkout, monkeypatch):
    """The prompt of a terminal. The stacks `lab` and `second` have a passphrase, and no variable is set."""
    for file in checkout.glob("Pulumi.*.yaml"):
        if file.name != "Pulumi.lab.yaml":
            file.unlink()
    text = f"{(checkout / 'Pulumi.lab.yaml').read_text()}encryptionsalt: v1:c2FsdA==\n"
    for name in ("lab", "second"):
        (checkout / f"Pulumi.{name}.yaml").write_text(text)
    for name in (PASSPHRASE, f"{PASSPHRASE}_FILE"):
        monkeypatch.setenv(name, "")  # so that it is restored
        monkeypatch.delenv(name)
    monkeypatch.setenv("PULUMI_STACK", "lab")
    monkeypatch.setattr("sys.stdin", Keyboard("no\n"))
    monkeypatch.setattr("getpass.getpass", prompt := Mock(return_value=TYPED))
    return prompt


@pytest.fixture(autouse=True)
def pulumi(tmp_path, monkeypatch):
    pulumi = memory_pulumi(tmp_path, monkeypatch)
    pulumi.capture = Mock(wraps=pulumi.capture)
    return pulumi


@pytest.mark.parametrize("command", DECRYPTING)
def test_command_asks_once_and_only_pulumis_environment_gets_the_answer(run, prompt, pulumi, checkout, command):
    _, out, err = run(*command.split())
    assert prompt.call_count == 1
    launches = [call.args[0] for call in pulumi.capture.call_args_list]
    decrypting = [launch for launch in launches if {"--show-secrets", "preview", "destroy"} & {*launch.command}]
    assert decrypting or command == "preview --all", "only that command runs Pulumi in other processes"
    assert all(launch.environment[PASSPHRASE] == TYPED for launch in decrypting)
    assert TYPED not in out + err + repr([launch.command for launch in launches])
    assert not [path for path in checkout.rglob("*") if path.is_file() and TYPED.encode() in path.read_bytes()]


@pytest.mark.parametrize("command", ["check", "stacks", "pulumi stack ls", "pulumi destroy --non-interactive"])
def test_command_that_decrypts_nothing_or_must_not_ask_does_not(run, prompt, command):
    assert (run(*command.split())[0], prompt.call_count) in [(0, 0), (2, 0)]


def test_without_a_terminal_the_error_names_the_variable(run, prompt, pulumi, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{TYPED}\n"))
    pulumi.errors["export"] = "error: passphrase must be set"
    code, _, err = run("kubeconfig")
    assert (code, prompt.call_count) == (1, 0) and PASSPHRASE in err


@pytest.mark.parametrize("variable", [PASSPHRASE, f"{PASSPHRASE}_FILE"])
def test_variable_is_used_even_if_it_is_empty(prompt, checkout, monkeypatch, variable):
    monkeypatch.setenv(variable, "")
    ask_for_passphrase("lab", checkout)
    assert not prompt.called


def test_stack_with_a_key_service_has_no_prompt(prompt, checkout):
    (checkout / "Pulumi.lab.yaml").write_text("secretsprovider: awskms://alias/state\nencryptedkey: a2V5\n")
    ask_for_passphrase("lab", checkout)
    assert not prompt.called


def test_another_thread_never_asks(prompt, checkout):
    thread = threading.Thread(target=ask_for_passphrase, args=("lab", checkout))
    thread.start()
    thread.join()
    assert not prompt.called


def test_end_of_input_interrupts_the_command(run, prompt):
    prompt.side_effect = EOFError
    with pytest.raises(KeyboardInterrupt):
        run("kubeconfig")
    assert PASSPHRASE not in os.environ


@pytest.mark.parametrize("command", ["pulumi stack init new", "pulumi stack select --create --stack new"])
def test_no_stack_is_created_with_an_empty_passphrase(run, pulumi, checkout, monkeypatch, command):
    monkeypatch.setenv(PASSPHRASE, "")
    code, _, err = run(*command.split())
    assert (code, f"the stack was not created: {PASSPHRASE} is empty" in err) == (1, True)


def test_no_secret_is_stored_under_an_empty_passphrase(run, pulumi, checkout, monkeypatch):
    monkeypatch.setenv(PASSPHRASE, "")
    stack = StackRef("lab", checkout / "Pulumi.lab.yaml")
    with pytest.raises(CliError, match="the stack was not created"):
        backend.create_stack(stack)
    stack.path.write_text(f"{stack.path.read_text()}encryptionsalt: {Passphrase('').state}\n")
    with pytest.raises(CliError, match=r"machineSecrets was not stored: Pulumi.lab.yaml: the passphrase is empty"):
        backend.set_secret(stack, "machineSecrets", "keys")
