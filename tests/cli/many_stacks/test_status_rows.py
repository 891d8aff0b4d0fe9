"""The row that `status --all` gives a deployed cluster."""

import json

import pytest

from tests.cli.etcd_restore.project import enter_project
from tests.compatibility.pins import assert_pinned_keys
from tests.memory_cluster.machine import VERSION

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def project(memory, run, tmp_path, monkeypatch):
    """The stack `demo`, with a snapshot."""
    project = enter_project(memory, run, tmp_path, monkeypatch)
    connect, holders = memory.connect, {project.stack["network"]["vip"]: memory["cp1"].address}
    memory.connect = lambda address, port: connect(holders.get(address, address), port)
    code, _, err = project.command("etcd", "snapshot")
    assert code == 0, err
    return project


def test_row_counts_the_healthy_nodes_and_has_the_age_of_the_snapshot(memory, run):
    memory["w2"].is_on = False
    code, out, _ = run("status", "--all", "--output", "json")
    (row,) = json.loads(out)["stacks"]
    assert (code, row["state"], row["talos"], row["nodes"], row["healthyNodes"]) == (2, "findings", VERSION, 5, 4)
    assert_pinned_keys("status --all", json.loads(out))
    line = run("status", "--all")[1].splitlines()[1]
    assert " 4/5 " in line and " 3 voters " in line and " min ago " in line


def test_unreachable_cluster_is_an_error_and_nothing_is_claimed_about_its_nodes(memory, run):
    for machine in memory.machines.values():
        machine.is_on = False
    code, out, _ = run("status", "--all", "--output", "json")
    (row,) = json.loads(out)["stacks"]
    assert (code, row["state"], row["talos"], row["healthyNodes"]) == (1, "unreachable", None, None)
