"""The preview compares the snapshot in `bootstrap.recoverFrom` with the stack's machine secrets."""

import hashlib
from pathlib import Path

import pulumi
import pytest
from talos_stacks.components.relay.bootstrap import Recovery

from talos_stacks.core.internal_variables import CONFIRMED_INPUTS
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.machinery import generate_secrets
from talos_stacks.migration.secrets_source import SecretsSource
from tests.lifecycle.snapshots.files import snapshot, trust_record
from tests.reports import reported, request_report


@pytest.fixture(scope="module")
def bundle():
    return generate_secrets("v1.6")


@pytest.fixture
def warnings_for(bundle, tmp_path, monkeypatch):
    database = snapshot()[:4096] + trust_record(bundle.k8s.crt + bundle.k8s_aggregator.crt).ljust(4096)
    (tmp_path / "old.db").write_bytes(database + hashlib.sha256(database).digest())
    recovery = Recovery("old.db", SnapshotStorage("", tmp_path), "")

    async def check(secrets):
        warnings = []
        monkeypatch.setattr("pulumi.log.warn", warnings.append)
        await recovery.check(secrets)
        return warnings

    return check


async def test_clone_with_the_old_secrets_has_no_warning_even_after_a_ca_rotation(warnings_for, bundle):
    assert await warnings_for(SecretsSource(Path(), kubernetes_cas=bundle.os.crt + bundle.k8s_aggregator.crt)) == []


async def test_secrets_that_cannot_be_the_snapshots_are_reported(warnings_for, bundle):
    (generated,) = await warnings_for(None)
    assert "bootstrap.recoverFrom" in generated and "this stack generates new machine secrets" in generated
    (imported,) = await warnings_for(SecretsSource(Path(), kubernetes_cas=bundle.os.crt))
    assert imported.count("sha256:") == 3 and "cannot decrypt its Secrets" in imported


async def test_update_rejects_another_snapshot_than_its_preview_read(warnings_for, tmp_path, monkeypatch):
    with monkeypatch.context() as preview:
        request_report(tmp_path, preview)
        await warnings_for(None)
        inputs = reported().inputs
    monkeypatch.setenv(CONFIRMED_INPUTS, "\n".join(inputs))
    await warnings_for(None)
    (tmp_path / "old.db").write_bytes(snapshot())
    with pytest.raises(pulumi.RunError, match=r"the snapshot in bootstrap\.recoverFrom differs"):
        await warnings_for(None)
