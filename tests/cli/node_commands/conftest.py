"""A project for the cluster in memory. Its stack is `lab`, and its cluster is `memory`."""

import pytest

from tests.cli.memory_project import write_project
from tests.cli.memory_pulumi import memory_pulumi


@pytest.fixture
def pulumi_cli(tmp_path, monkeypatch):
    return memory_pulumi(tmp_path, monkeypatch)


@pytest.fixture(autouse=True)
def settings(memory, pulumi_cli, tmp_path, monkeypatch):
    return write_project(memory, pulumi_cli, tmp_path, monkeypatch)
