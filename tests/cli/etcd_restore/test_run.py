"""What a confirmed `etcd restore` does to the control planes and the workers."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.lifecycle.inspection import recorded_machines
from talos_stacks.lifecycle.snapshots import bolt
from tests.cli.etcd_restore.project import IDENTITY, RESTORED, checkpoints, saved_data, secrets
from tests.cli.updates import Keyboard
from tests.memory_cluster.storage import add_user_volume


def test_restore_erases_all_control_planes_and_starts_etcd_from_the_snapshot(project, memory, monkeypatch):
    project.lose_quorum()
    project.encrypt_snapshot(IDENTITY)
    monkeypatch.setattr("sys.stdin", Keyboard("memory\n"))
    code, out, err = project.run()
    assert (code, memory.changes, checkpoints()) == (0, RESTORED, [])
    assert err.count("Type memory") == 1
    restored = memory.etcd.snapshot
    assert b"yesterday" in restored
    assert b"finishedCompactRev" in bolt.read_bucket(lambda start, size: restored[start : start + size], b"meta")
    assert "restored" in out and "kubectl get nodes" in out and "up --refresh" in out


def test_etcd_starts_on_the_bootstrap_node_of_the_stack_file(project, memory):
    project.stack["bootstrapNode"] = "cp2"
    project.restore("--discard-current")
    assert memory.changes[-1] == "Bootstrap cp2"


def test_lost_nodes_are_left_out(project, memory):
    memory["cp1"].power_off()
    memory["cp3"].power_off()
    out = project.restore("--lost=cp1", "--lost=cp3").out
    assert memory.changes == ["Reset cp2", "EtcdRecover cp2", "Bootstrap cp2"]
    assert "replace cp1" in out and "replace cp3" in out


def test_machine_that_differs_from_its_record_stops_the_restore(project, memory, monkeypatch):
    memory["cp3"].enter_maintenance()
    monkeypatch.setenv(RECONFIGURE, "cp3")
    Path("hardware").mkdir()
    record = {"address": memory["cp3"].address, "serial": "S1", "disks": [], "links": []}
    Path("hardware/demo.json").write_text(json.dumps({"machines": [record]}))
    monkeypatch.setattr(recorded_machines, "read_links", AsyncMock(return_value={}))
    monkeypatch.setattr(recorded_machines, "read_identity", identity := AsyncMock(return_value=("", "S2")))
    assert 'the serial number is "S2", not "S1"' in project.rejection("--discard-current", "--yes")
    identity.return_value = ("", "S1")
    project.restore("--discard-current")
    assert "ApplyConfiguration cp3" in memory.changes


def test_new_machine_is_configured_after_the_old_members_are_erased(project, memory, monkeypatch):
    memory["cp3"].enter_maintenance()
    assert f"{RECONFIGURE}=cp3" in project.rejection("--discard-current", "--yes")
    monkeypatch.setenv(RECONFIGURE, "cp3")
    shown = project.restore("--discard-current").err
    assert memory.changes == ["Reset cp1", "Reset cp2", "ApplyConfiguration cp3", "EtcdRecover cp1", "Bootstrap cp1"]
    assert secrets().trustd_token in memory["cp3"].config and "hostname: cp3" in memory["cp3"].config
    (erasure,) = (line for line in shown.splitlines() if "install disk" in line)
    assert "cp3" in erasure


def test_restore_fails_if_a_control_plane_does_not_join(project, memory):
    memory.after("Bootstrap", memory["cp3"].power_off)
    code, out, _ = project.run("--discard-current", "--yes")
    assert (code, out, len(checkpoints())) == (1, "", 1)


def test_deployed_worker_registers_again_although_the_stack_file_lacks_it(project, memory):
    del project.stack["nodes"][-1]
    del memory.kubernetes.nodes["w2"]
    del memory.kubernetes.nodes["cp3"]
    memory["cp3"].power_off()
    shown = project.restore("--discard-current", "--lost=cp3").err
    assert memory.changes[-1] == "ServiceRestart w2" and "warning" not in shown


@pytest.mark.parametrize("is_retired", [False, True])
def test_node_of_a_retiring_worker_is_named_once_its_retirement_has_finished(project, memory, is_retired):
    project.stack["nodes"][-1]["retire"] = True
    if is_retired:
        nodes = {name: applied for name, applied in project.state.nodes.items() if name != "w2"}
        project.state = replace(project.state, nodes=nodes, memberships=frozenset(nodes))
        memory["w2"].power_off()
    assert ("`kubectl delete node w2`" in project.restore("--discard-current").err) == is_retired


@pytest.mark.parametrize("has_state", [False, True])
def test_workers_come_from_the_stack_file_if_no_state_has_them(project, memory, has_state):
    project.state = replace(project.state, nodes={}, memberships=frozenset(), is_bootstrapped=False)
    options = [] if has_state else [project.lose_state()]
    del memory.kubernetes.nodes["w2"]
    project.restore("--discard-current", *options)
    assert memory.changes == [*RESTORED, "ServiceRestart w2"]


def test_erased_longhorn_disks_are_reported(project, memory):
    for name in ("cp2", "w1"):
        metadata = {"name": name, "namespace": "longhorn-system"}
        memory.kubernetes.add("nodes.longhorn.io", {"metadata": metadata, "spec": {"disks": {"default": {}}}})
    (warning,) = (line for line in project.restore("--discard-current").err.splitlines() if "doctor" in line)
    assert "cp2" in warning


def test_question_names_the_volumes_that_keep_their_data(project, memory):
    add_user_volume(memory["cp2"])
    (line,) = (line for line in project.restore("--discard-current").err.splitlines() if "keeps the data" in line)
    assert "cp2 keeps the data in /var/mnt/longhorn" in line


def test_only_a_volume_that_the_machine_has_mounted_spares_its_longhorn_disk(project, memory):
    project.stack["platform"]["volumes"] = {"longhorn": {"disk": "local", "minSize": "10GiB"}}
    for name in ("cp1", "cp2"):
        metadata = {"name": name, "namespace": "longhorn-system"}
        disks = {"data": {"path": "/var/mnt/longhorn"}}
        memory.kubernetes.add("nodes.longhorn.io", {"metadata": metadata, "spec": {"disks": disks}})
    add_user_volume(memory["cp2"])
    (warning,) = (line for line in project.restore("--discard-current").err.splitlines() if "doctor" in line)
    assert "cp1" in warning


def test_invalid_record_of_the_machines_stops_the_restore(project, memory, monkeypatch):
    memory["cp3"].enter_maintenance()
    monkeypatch.setenv(RECONFIGURE, "cp3")
    Path("hardware").mkdir()
    Path("hardware/demo.json").write_text("{")
    assert "nothing was erased: hardware/demo.json is invalid" in project.rejection("--discard-current", "--yes")


def test_question_names_the_volumes_that_a_new_machine_formats(project, memory, monkeypatch):
    memory["cp3"].enter_maintenance()
    monkeypatch.setenv(RECONFIGURE, "cp3")
    assert "formats" not in project.question("--discard-current")
    project.stack["platform"]["volumes"] = {
        "longhorn": {"disk": "local", "minSize": "10GiB", "roles": ["controlplane"]}
    }
    for node in project.stack["nodes"]:
        node["disks"] = {"local": {"serial": "DATA"}}
    question = project.question("--discard-current")
    assert "cp3 formats the disks for longhorn" in question and question.count("formats") == 1


@pytest.mark.parametrize("is_reachable", [True, False])
def test_snapshot_without_a_voter_advises_a_copy_only_if_a_node_can_give_one(project, memory, is_reachable):
    for node in memory.control_planes:
        if is_reachable:
            memory[node.name].stop_etcd()
        else:
            memory[node.name].power_off()
    code, _, err = project.command("etcd", "snapshot")
    assert (code, "--copy-from NODE" in err) == (1, is_reachable) and not list(Path("kept").rglob("*.age"))


def test_snapshot_overwrites_a_file_only_with_force(project):
    Path("old.db.age").write_text("earlier")
    code, _, err = project.command("etcd", "snapshot", "--out=old.db.age")
    assert (code, Path("old.db.age").read_text()) == (1, "earlier") and "--force" in err
    assert project.command("etcd", "snapshot", "--out=old.db.age", "--force")[0] == 0
    assert saved_data(".") == project.current_data
