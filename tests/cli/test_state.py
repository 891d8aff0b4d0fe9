"""Reading a stack's state, and the errors when that fails, with a fake pulumi script."""

import json
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from talos_stacks.core.errors import CliError
from talos_stacks.engine import stack_state as state
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.tools import PULUMI, cache_folder
from talos_stacks.machinery import client_certificate, generate_secrets
from tests.cli.states import exported
from tests.reports import fake_report


def test_secrets_and_credentials_come_from_the_state(fake_pulumi: Path, checkout: Path) -> None:
    bundle = generate_secrets("v1.6")
    client = client_certificate(bundle.os)
    (fake_pulumi / "stack").write_text(json.dumps(exported(bundle, client)))
    config = {
        "talos-stacks:own": {"value": "hunter2", "secret": True},
        "talos-stacks:plain": {"value": "x", "secret": False},
    }
    (fake_pulumi / "config").write_text(f"warning: something\n{json.dumps(config)}\n")
    with (checkout / "Pulumi.lab.yaml").open("a") as file:
        file.write("  talos-stacks:own: { secure: v1:x }\n")
    stack_state = state.read(read("lab", checkout))
    assert stack_state.bundle == bundle
    assert stack_state.credentials.crt == client.crt.encode() and stack_state.credentials.key == client.key.encode()
    assert dict(stack_state.config) == {"own": "hunter2"}
    assert "hunter2" not in repr(stack_state) and bundle.trustd_token not in repr(stack_state)
    assert sorted((fake_pulumi / "arguments").read_text().splitlines()) == [
        "config --show-secrets --json --stack lab --non-interactive --color never",
        "stack export --show-secrets --stack lab --non-interactive --color never",
    ]


def test_outdated_pulumi_on_path_falls_back_to_the_cached_one(
    fake_pulumi: Path, checkout: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bundle = generate_secrets("v1.6")
    (fake_pulumi / "stack").write_text(json.dumps(exported(bundle, client_certificate(bundle.os))))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    shutil.copytree(fake_pulumi, cache_folder() / f"pulumi-{PULUMI.version}")
    (fake_pulumi / "pulumi").write_text('#!/bin/sh\n[ "$1" = version ] && echo v3.100.0\n')
    assert state.read(read("lab", checkout)).bundle == bundle


def test_config_is_not_read_if_the_stack_file_has_no_secrets(fake_pulumi: Path, checkout: Path) -> None:
    bundle = generate_secrets("v1.6")
    (fake_pulumi / "stack").write_text(json.dumps(exported(bundle, client_certificate(bundle.os))))
    assert state.read(read("lab", checkout)).config == {}
    assert (
        fake_pulumi / "arguments"
    ).read_text() == "stack export --show-secrets --stack lab --non-interactive --color never\n"


@pytest.mark.parametrize("days", [-100, 29])
def test_expiring_certificate_is_replaced_with_one_for_an_hour(days: int, fake_pulumi: Path, checkout: Path) -> None:
    bundle, now = generate_secrets("v1.6"), datetime.now(UTC)
    old = client_certificate(bundle.os, lifetime=timedelta(days=365), now=now - timedelta(days=365 - days))
    (fake_pulumi / "stack").write_text(json.dumps(exported(bundle, old)))
    (fake_pulumi / "config").write_text("{}")
    stack_state = state.read(read("lab", checkout))
    assert (
        stack_state.client_certificate == old.crt.encode()
        and stack_state.credentials.crt != stack_state.client_certificate
    )
    cert = x509.load_pem_x509_certificate(stack_state.credentials.crt)
    cert.verify_directly_issued_by(x509.load_pem_x509_certificate(bundle.os.crt.encode()))
    assert cert.subject.rfc4514_string() == "O=os:admin"
    assert timedelta(minutes=55) < cert.not_valid_after_utc - now < timedelta(minutes=65)
    stack_state.credentials.context()


@pytest.mark.parametrize(
    ("stderr", "message"),
    [
        (
            "error: no stack named 'lab' found",
            "does not exist in this backend; create it with `talos-stacks up --stack lab`",
        ),
        ("error: getting stack: incorrect passphrase", "the passphrase is wrong"),
        ("error: passphrase must be set with PULUMI_CONFIG_PASSPHRASE", "set PULUMI_CONFIG_PASSPHRASE"),
        ("warning: a\nerror: the backend is on fire\nmore", "pulumi failed for stack lab: the backend is on fire"),
        ("\n", "no error message"),
    ],
)
def test_pulumi_error_becomes_one_line(stderr: str, message: str, fake_pulumi: Path, checkout: Path) -> None:
    (fake_pulumi / "fails").write_text(stderr)
    with pytest.raises(CliError) as caught:
        state.read(read("lab", checkout))
    assert message in str(caught.value) and "\n" not in str(caught.value)


def test_error_mentions_a_running_lab(
    fake_pulumi: Path, checkout: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (fake_pulumi / "fails").write_text("error: PULUMI_ACCESS_TOKEN must be set")
    for name in ("LAB_HOME", "LAB_STACK"):
        monkeypatch.delenv(name, raising=False)

    def read_error() -> str:
        with pytest.raises(CliError) as caught:
            state.read(read("lab", checkout))
        return str(caught.value)

    outside = read_error()
    for home in (checkout / ".lab", tmp_path / "elsewhere"):
        (home / "lab").mkdir(parents=True)
        run_file = home / "lab" / "run.json"
        run_file.write_text('{"pid": 1}')
        assert read_error() == (
            f"{outside}. A lab of lab is running with its own state; to use that, run this command in"
            " `talos-stacks lab shell --stack lab`, or prefix it with `talos-stacks lab run --stack lab --`"
        )
        run_file.write_text('{"pid": 1, "ending": true}')
        assert read_error() == outside
        for other in ("[]", '{"pid": "1"}', '{"pid": 99999999}'):
            run_file.write_text(other)
            assert read_error() == outside
        monkeypatch.setenv("LAB_HOME", str(tmp_path / "elsewhere"))
    run_file.write_text('{"pid": 1}')
    monkeypatch.setenv("LAB_STACK", "lab")
    assert read_error() == outside


@pytest.mark.parametrize("text", ["", "hunter2", "{}", '{"deployment": null}', '{"deployment": {"resources": []}}'])
def test_state_without_machine_secrets_is_an_error(text: str, fake_pulumi: Path, checkout: Path) -> None:
    (fake_pulumi / "stack").write_text(text)
    with pytest.raises(CliError) as caught:
        state.read(read("lab", checkout))
    assert "hunter2" not in str(caught.value)


def test_corrupt_secrets_are_reported_but_not_shown(fake_pulumi: Path, checkout: Path) -> None:
    bundle = generate_secrets("v1.6")
    export = exported(bundle, client_certificate(bundle.os))
    export["deployment"]["resources"][2]["outputs"]["machineSecrets"]["certs"]["os"]["key"] = "hunter2!"
    (fake_pulumi / "stack").write_text(json.dumps(export))
    with pytest.raises(CliError, match="cannot be read") as caught:
        state.read(read("lab", checkout))
    assert "hunter2" not in str(caught.value)


def test_preview_without_reported_differences_decrypts_the_state_once(run, fake_pulumi: Path, checkout: Path) -> None:
    bundle = generate_secrets("v1.6")
    (fake_pulumi / "stack").write_text(json.dumps(exported(bundle, client_certificate(bundle.os))))
    (fake_pulumi / "preview").write_text("{}")
    fake_report(fake_pulumi)
    assert run("preview", "--output", "json")[0] in (0, 2)
    exports = [line for line in (fake_pulumi / "arguments").read_text().splitlines() if "stack export" in line]
    assert ["--show-secrets" in line for line in exports] == [False, True]
