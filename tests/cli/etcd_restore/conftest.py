"""Run `talos-stacks etcd restore` against the cluster in memory."""

import io
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from talos_stacks.health.etcd import DATA
from talos_stacks.pulumi_cli.stack import PulumiStack
from tests.cli.etcd_restore.project import Project


@pytest.fixture
def project(memory, run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    project = Project(memory, run)
    for node in memory.control_planes:
        memory.after(f"Reset {node.name}", memory[node.name].files.clear)
        memory[node.name].files[DATA] = project.current_data[:-32]  # A database file has no hash.
    executor = partial(ThreadPoolExecutor, initializer=memory.clock.include_thread)
    monkeypatch.setattr("talos_stacks.cli.deployed.cluster_context.ThreadPoolExecutor", executor)
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setattr("talos_stacks.cli.deployed.state.read", lambda _: project.state)
    monkeypatch.setattr("talos_stacks.cli.deployed.state.read_if_available", lambda _: project.state)
    monkeypatch.setattr("talos_stacks.cli.deployed.outages.find_tool", lambda _: tmp_path / "pulumi")
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.restore.LEADERLESS_SECONDS", 0.0)
    return project
