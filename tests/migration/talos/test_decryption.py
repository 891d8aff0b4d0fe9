"""What an import says if a decryption fails, and which field a decrypted Boolean belongs to."""

import subprocess
from unittest.mock import Mock

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.migration.sources import secrets
from talos_stacks.migration.talos.known_secrets import KnownSecrets

STORED = "password: ref+file://password\n"


def resolve(tmp_path, monkeypatch, run):
    monkeypatch.setattr(secrets, "shutil", Mock(which=lambda name: name))
    monkeypatch.setattr(secrets, "subprocess", Mock(run=run, TimeoutExpired=subprocess.TimeoutExpired))
    return secrets.resolve_source(STORED, tmp_path / "a.yaml", tmp_path, with_vals=True)


def test_program_that_waits_for_input_times_out(tmp_path, monkeypatch):
    def run(command, *, timeout, **_):
        raise subprocess.TimeoutExpired(command, timeout, output="hush")

    with pytest.raises(CliError, match=r"a\.yaml: vals timed out .* run it manually") as raised:
        resolve(tmp_path, monkeypatch, run)
    assert "hush" not in str(raised.value)


def test_decrypted_text_that_is_no_yaml_is_not_quoted(tmp_path, monkeypatch):
    run = Mock(return_value=subprocess.CompletedProcess([], 0, "password: *hush\n", ""))
    with pytest.raises(CliError, match=r"a\.yaml is not valid YAML after decryption$"):
        resolve(tmp_path, monkeypatch, run)


@pytest.mark.parametrize(
    ("name", "is_secret"),
    [
        ("a.yaml:machine.features.hostDNS.enabled", True),
        ("a.yaml:cluster.discovery.enabled", False),
        ("values.yaml:dns.enabled", True),
    ],
)
def test_secret_boolean_belongs_to_its_own_field_or_to_any_if_it_is_a_variable(name, is_secret):
    assert KnownSecrets({name: "true"}).booleans_at("machine.features.hostDNS.enabled", True) == [name] * is_secret


def test_failed_decryption_quotes_only_the_errors_of_its_program(tmp_path, monkeypatch):
    run = Mock(return_value=subprocess.CompletedProcess([], 3, "password: hush\n", "\nno such file\n"))
    with pytest.raises(CliError, match=r"a\.yaml: vals exited with code 3\nno such file$"):
        resolve(tmp_path, monkeypatch, run)
    assert run.call_args.kwargs.items() >= {"cwd": tmp_path, "input": STORED, "capture_output": True}.items()
