"""The machine secrets of a destroyed cluster, with the real Pulumi CLI."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.engine.destroy import snapshot
from talos_stacks.engine.destroy.snapshot import keep_secrets, read_kept_secrets
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots.precaution import Precaution
from talos_stacks.lifecycle.snapshots.settings import SnapshotTarget
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.machinery import generate_secrets
from talos_stacks.state.machine_secrets import DeployedSecrets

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


async def test_destroy_keeps_the_secrets_of_snapshots_from_before_a_rotation_of_the_etcd_ca(tmp_path, monkeypatch):
    bundle, former = generate_secrets("v1.6"), generate_secrets("v1.6").etcd
    secrets = replace(DeployedSecrets.of_bundle(bundle), former_etcd_cas=(former,))
    kept, lines = [], []
    monkeypatch.setattr(snapshot, "keep_secrets", lambda _, __, bundle, ___: kept.append(bundle) or f"file{len(kept)}")
    monkeypatch.setattr(Precaution, "store", AsyncMock())
    stack = Mock(run=Mock(return_value=Mock(returncode=0)))
    target = SnapshotTarget("demo", SnapshotStorage("kept", tmp_path), ())
    await snapshot.DestroySnapshot(stack, target, (), secrets).take(WaitOptions(report=lines.append))
    assert kept == [bundle, replace(bundle, etcd=former)]
    assert "in file1, and for snapshots from before a rotation of the etcd CA in file2" in lines[0]
