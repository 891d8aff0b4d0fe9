"""Rotation of the snapshot key, with the real Pulumi CLI."""

import shutil
from pathlib import Path

import pyrage
import pytest

from talos_stacks.cli.main import main
from talos_stacks.engine import backend, stack_file
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY
from tests.cli.support import ROOT

pytestmark = pytest.mark.slow


def test_rotation_replaces_the_recipient_and_keeps_the_old_identity(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    old, second_recipient = settings.new_identity(), settings.recipient_of(settings.new_identity())
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "of this test")
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    (tmp_path / "patches").mkdir()
    with Path(shutil.copy(ROOT / "Pulumi.lab.yaml", tmp_path)).open("a") as file:
        file.write(f"    backup: {{ recipients: [{second_recipient}, {settings.recipient_of(old)}], to: backups }}\n")
    stack = stack_file.read("lab", tmp_path)
    backend.create_stack(stack)
    backend.set_secret(stack, SNAPSHOT_IDENTITY_KEY, old)
    monkeypatch.setenv("LAB_STACK", "lab")

    assert main(["etcd", "key", "--rotate", "--stack", "lab", "--project", str(tmp_path)]) == 0

    out, err = capsys.readouterr()
    assert "only the lab's copy of the stack file has it" in err and "commit" not in err
    new = out.strip()
    assert new != settings.recipient_of(old)
    assert stack_file.read("lab", tmp_path).cluster["backup"]["recipients"] == [second_recipient, new]
    assert "AGE-SECRET-KEY" not in out + err + stack.path.read_text()
    identities = settings.parse_identities(backend.secret_config(stack)[SNAPSHOT_IDENTITY_KEY])
    for recipient in settings.recipients([new, settings.recipient_of(old)]):
        assert pyrage.decrypt(pyrage.encrypt(b"snapshot", [recipient]), identities) == b"snapshot"
