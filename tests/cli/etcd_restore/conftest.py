"""Run `talos-stacks etcd restore` against the cluster in memory."""

import pytest

from tests.cli.etcd_restore.project import enter_project


@pytest.fixture
def project(memory, run, tmp_path, monkeypatch):
    return enter_project(memory, run, tmp_path, monkeypatch)
