"""`status` names each Node that belongs to no node of the stack, and changes none."""

import json

import pytest

from tests.cli.etcd_restore.project import enter_project
from tests.clients.kubernetes.server import node
from tests.memory_cluster.errors import HttpError

pytestmark = pytest.mark.slow


@pytest.fixture
def project(memory, run, tmp_path, monkeypatch):
    project = enter_project(memory, run, tmp_path, monkeypatch)
    connect, holders = memory.connect, {project.stack["network"]["vip"]: memory["cp1"].address}
    memory.connect = lambda address, port: connect(holders.get(address, address), port)
    return project


def lines_about(project, name):
    code, out, err = project.command("status", "--output=json")
    assert code != 1, err
    report = json.loads(out)
    assert report["cluster"]["endpointAnswers"]
    return [[line for line in report[part] if name in line] for part in ("findings", "notes")]


@pytest.mark.parametrize("entry", [[], [{"name": "w9", "role": "worker", "address": "192.0.2.9", "retire": True}]])
def test_silent_node_of_a_retired_worker_is_a_finding(project, memory, entry):
    project.stack["nodes"] += [keys | {"installDisk": {"serial": "SYSTEM"}} for keys in entry]
    memory.kubernetes.nodes["w9"] = node("w9", "192.0.2.9")
    memory.kubernetes.set_ready("w9", "Unknown")
    (finding,), notes = lines_about(project, "w9")
    assert "`kubectl delete node w9`" in finding and notes == [] and memory.changes == []


def test_working_nodes_of_an_autoscaler_are_one_note(project, memory):
    for number in (1, 2):
        memory.kubernetes.nodes[f"scaled-{number}"] = node(f"scaled-{number}", f"192.0.2.10{number}")
    findings, (note,) = lines_about(project, "scaled")
    assert note.endswith(": scaled-1, scaled-2") and findings == []


def test_nodes_outside_the_stack_are_counted(project, memory):
    for number in (1, 2):
        memory.kubernetes.nodes[f"scaled-{number}"] = node(f"scaled-{number}", f"192.0.2.10{number}")
    memory.kubernetes.set_ready("scaled-2", False)
    _, out, _ = project.command("status")
    assert "; 1 of 2 Nodes outside the stack ready" in out and "scaled-1, scaled-2 (not ready)" in out


def test_nodes_of_the_stack_are_not_named_although_they_retire_or_lack_their_entry(project):
    project.stack["nodes"][-2]["retire"] = True
    del project.stack["nodes"][-1]
    assert lines_about(project, "no node of this stack") == [[], []]


def test_nodes_outside_the_stack_are_not_counted_without_kubernetes(project, memory):
    memory.fail("list nodes", HttpError(500))
    cluster = json.loads(project.command("status", "--output=json")[1])["cluster"]
    assert (cluster["otherNodes"], cluster["otherNodesReady"]) == (None, None)
