"""The machine secrets of a destroyed cluster, with the real Pulumi CLI."""

import pytest

from talos_stacks.engine.destroy.snapshot import keep_secrets, read_kept_secrets
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.machinery import generate_secrets

pytestmark = pytest.mark.slow


def test_only_the_secrets_provider_of_the_stack_opens_them(engine, tmp_path, monkeypatch):
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "of this test")
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    stack, storage = PulumiStack(engine, "demo", tmp_path), SnapshotStorage("kept", tmp_path)
    stack.create()
    stack_file, bundle = (tmp_path / "Pulumi.demo.yaml").read_text(), generate_secrets("v1.6")

    kept = (tmp_path / keep_secrets(stack, "demo", bundle, storage)).read_text()

    assert stack.setting("encryptionsalt") in kept and bundle.cluster_secret not in kept
    assert (tmp_path / "Pulumi.demo.yaml").read_text() == stack_file
    assert list(read_kept_secrets(stack, storage)) == [bundle]
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "another")
    assert list(read_kept_secrets(stack, storage)) == []
