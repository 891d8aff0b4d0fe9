"""`talos-stacks access`: issued credentials, the audit log and errors. tests/simulator uses them against nodes."""

import base64
import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509

from talos_stacks.cli.commands import access
from talos_stacks.cli.main import main
from talos_stacks.clients.talos import Credentials
from talos_stacks.engine import audit, stack_file, stack_state
from talos_stacks.machinery import Bundle, generate_secrets
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.topology import load
from tests.advice.following import option_in
from tests.checkout import ROOT
from tests.cli.states import deployed_state
from tests.compatibility.pins import assert_pinned_keys
from tests.docs.outputs import assert_documented
from tests.projects import files_added_by_git

SECRETS = generate_secrets("v1.6")
READER = ["access", "--stack", "homelab", "--role", "os:reader"]


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Use a temporary state directory for the audit log, and a fake Pulumi state."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(stack_state, "read", lambda _: deployed_state(SECRETS, Credentials(b"", b"", b""), {}))
    return tmp_path


def audit_entries() -> list[dict[str, Any]]:
    return [json.loads(line) for line in audit.log_path().read_text().splitlines()] if audit.log_path().exists() else []


def certificate(talosconfig: str) -> x509.Certificate:
    parsed = yaml.safe_load(talosconfig)
    context = parsed["contexts"][parsed["context"]]
    return x509.load_pem_x509_certificate(base64.b64decode(context["crt"]))


def secrets_in(bundle: Bundle) -> list[str]:
    return [bundle.os.key.splitlines()[1], bundle.cluster_secret, bundle.bootstrap_token, "PRIVATE KEY"]


def test_pending_move_does_not_reach_the_talosconfig(capsys, monkeypatch):
    first = load(stack_file.read("homelab", ROOT).cluster).controlplanes[0].name
    deployed = replace(stack_state.read(None), nodes={first: AppliedConfig("", "192.168.1.99", "")})
    monkeypatch.setattr(stack_state, "read", lambda _: deployed)
    assert main([*READER, "--node", first]) == 0
    context = yaml.safe_load(capsys.readouterr().out)["contexts"]["reader@homelab"]
    assert context["endpoints"] == context["nodes"] == ["192.168.1.99"]


def test_rejected_copy_gets_no_credentials_for_the_original(capsys, monkeypatch):
    deployed = replace(stack_state.read(None), has_imported_secrets=True)
    monkeypatch.setattr(stack_state, "read", lambda _: deployed)
    assert main(READER) == 1
    assert "could only reach another stack's machines" in " ".join(capsys.readouterr().err.split())
    assert audit_entries() == []


def test_nothing_is_issued_without_a_role(capsys):
    assert main(["access", "--stack", "homelab"]) == 1
    out, err = capsys.readouterr()
    assert "Missing option '--role'" in err and (out, audit_entries()) == ("", [])


def test_default_lifetime_is_eight_hours(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(READER) == 0
    out, err = capsys.readouterr()
    parsed = yaml.safe_load(out)
    context = parsed["contexts"]["reader@homelab"]
    assert parsed["context"] == "reader@homelab"
    assert context["endpoints"] == ["192.168.1.121"]
    assert context["nodes"] == ["192.168.1.121", "192.168.1.122", "192.168.1.123"]
    cert = certificate(out)
    assert cert.subject.rfc4514_string() == "O=os:reader"
    assert timedelta(hours=7.9) < cert.not_valid_after_utc - datetime.now(UTC) < timedelta(hours=8.01)
    assert err.startswith("os:reader of homelab until ")
    assert base64.b64decode(context["ca"]).decode() == SECRETS.os.crt


def test_each_talosconfig_is_logged_without_secrets(capsys: pytest.CaptureFixture[str]) -> None:
    main(READER)
    arguments = ["--role", "os:operator", "--lifetime", "30m", "--user", "jane", "--node", "talos-worker-01"]
    main(["access", "--stack=homelab", *arguments])
    first, second = audit_entries()
    assert (first["role"], first["lifetime"], first["nodes"]) == ("os:reader", 8 * 3600, "all")
    assert first["user"] == first["issuedBy"] == second["issuedBy"]
    assert (second["user"], second["role"], second["lifetime"]) == ("jane", "os:operator", 1800)
    assert (second["stack"], second["cluster"], second["nodes"]) == ("homelab", "homelab", ["talos-worker-01"])
    cert = certificate(capsys.readouterr().out.split("context: ")[-1].join(["context: ", ""]))
    assert int(second["serial"], 16) == cert.serial_number
    text = audit.log_path().read_text()
    assert not [secret for secret in secrets_in(SECRETS) if secret in text]
    assert audit.log_path().stat().st_mode & 0o777 == 0o600


def test_output_file_is_readable_only_by_its_owner(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    out = folder / "reader.yaml"
    assert main([*READER, "--out", str(out)]) == 0
    assert out.stat().st_mode & 0o777 == 0o600
    assert certificate(out.read_text()).subject.rfc4514_string() == "O=os:reader"
    printed = capsys.readouterr()
    assert printed.out == ""
    assert_documented("access", printed.err)
    assert list(folder.glob(".*")) == []


def test_existing_file_is_kept_and_nothing_is_issued(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    out = folder / "reader.yaml"
    out.write_text("mine")
    assert main([*READER, "--out", str(out)]) == 1
    error = capsys.readouterr().err
    assert f"{out} already exists; choose another file, or overwrite it with --force" in error
    assert out.read_text() == "mine"
    assert audit_entries() == []
    others = {path: path.read_bytes() for path in folder.iterdir() if path.is_file() and path != out}
    assert main([*READER, "--out", str(out), option_in(error, "overwrite it with")]) == 0
    assert certificate(out.read_text()) and {path: path.read_bytes() for path in others} == others


def test_force_replaces_a_symlink_without_following_it(folder: Path) -> None:
    elsewhere = folder / "elsewhere"
    elsewhere.write_text("mine")
    out = folder / "reader.yaml"
    out.symlink_to(elsewhere)
    assert main([*READER, "--out", str(out), "--force"]) == 0
    assert elsewhere.read_text() == "mine"
    assert not out.is_symlink()
    assert out.stat().st_mode & 0o777 == 0o600


def test_nothing_is_issued_if_the_audit_log_is_unwritable(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (folder / "state").write_text("no folder")
    assert main(READER) == 1
    out, err = capsys.readouterr()
    assert out == ""
    assert "nothing was issued: cannot write the audit log" in err


def test_unknown_node_error_lists_available_nodes(capsys: pytest.CaptureFixture[str]) -> None:
    assert main([*READER, "--node", "talos-worker-9"]) == 1
    expected = (
        "there is no node talos-worker-9 in homelab; available nodes: talos-controlplane-01, talos-worker-01, talos-gpu"
    )
    assert expected in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "span"), [("1m", timedelta(minutes=1)), ("8h", timedelta(hours=8)), ("7d", timedelta(days=7))]
)
def test_lifetime_accepts_minutes_hours_and_days(text: str, span: timedelta) -> None:
    assert access.parse_lifetime(text) == span


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("8d", "8d is longer than 7d; issue a new talosconfig when this one expires"),
        ("169h", "169h is longer than 7d"),
        ("999999d", "999999d is longer than 7d"),
        *(
            (text, "is not a valid lifetime; use a value such as 30m, 8h or 2d")
            for text in ("", "0h", "8", "-1h", "8H", "1h30m", "٣h")
        ),
    ],
)
def test_invalid_lifetime_is_rejected(text: str, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([*READER, f"--lifetime={text}"]) == 1
    assert message in capsys.readouterr().err


def test_unknown_role_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["access", "--role", "os:root"]) == 1
    assert "'os:root' is not one of" in capsys.readouterr().err


def test_nameless_account_requires_the_user_option(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def unknown() -> str:
        raise KeyError("getpwuid(): uid not found: 1234")

    monkeypatch.setattr("getpass.getuser", unknown)
    assert main(READER) == 1
    assert "--user" in capsys.readouterr().err and not audit_entries()
    assert main([*READER, "--user", "jane"]) == 0
    assert [(line["user"], line["issuedBy"]) for line in audit_entries()] == [("jane", "an account without a name")]


def test_audit_log_permissions_are_tightened() -> None:
    audit.log_path().parent.mkdir(parents=True)
    audit.log_path().touch(0o644)
    assert main(READER) == 0
    assert len(audit_entries()) == 1 and audit.log_path().stat().st_mode & 0o077 == 0


def test_symlinked_audit_log_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    audit.log_path().parent.mkdir(parents=True)
    audit.log_path().symlink_to(tmp_path / "elsewhere")
    assert main(READER) == 1
    out, err = capsys.readouterr()
    assert out == "" and "nothing was issued" in err and not (tmp_path / "elsewhere").exists()


def test_json_has_the_audit_entry_and_the_talosconfig(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([*READER, "--output", "json"]) == 0
    parsed = json.loads(capsys.readouterr().out)
    assert_pinned_keys("access", parsed)
    assert certificate(parsed.pop("talosconfig")).subject.rfc4514_string() == "O=os:reader"
    assert parsed.pop("audit") == str(audit.log_path()) and parsed == audit_entries()[0]
    out = folder / "reader.yaml"
    assert main([*READER, "--output", "json", "--out", str(out)]) == 0
    stdout = capsys.readouterr().out
    assert json.loads(stdout)["talosconfig"] == str(out) and "key:" not in stdout
    assert certificate(out.read_text())


def test_output_file_cannot_be_committed(folder: Path) -> None:
    files_added_by_git(folder)
    assert main(["access", "--stack", "lab", "--role", "os:operator", "--out", str(folder / "operator.yaml")]) == 0
    assert (folder / "operator.yaml").is_file() and "operator.yaml" not in files_added_by_git(folder)
