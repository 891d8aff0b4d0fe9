"""After the loss of all etcd data, every command names the restore, and that restore works as it is printed."""

import asyncio
import json
import re
import shlex
import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.update import observe

from talos_stacks.cli.main import main
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core import tokens
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.core.internal_variables import CHECK_DELETION
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.node_removal.spec import MACHINE_URN
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.lifecycle.snapshots.total_loss import TotalLoss, find_missing_machines, find_total_loss
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.cli.etcd_restore.project import SNAPSHOT, enter_project
from tests.docs.outputs import assert_documented
from tests.e2e.support.small import small_cluster
from tests.state.entries import membership, resource
from tests.topology.stacks import valid

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("default_snapshots")]

PROBLEM = "all control plane nodes have lost their etcd data"
NEWEST = "kept/memory-20261202T120000Z.db.age"


@pytest.fixture
def count():
    return 3


@pytest.fixture
def version():
    return "v1.15.0"


@pytest.fixture
def memory(empty_memory, count, version):
    for number in range(1, count + 1):
        empty_memory.add(f"cp{number}", "controlplane", version=version)
    empty_memory.add("w1", "worker", version=version)
    return empty_memory


@pytest.fixture
def project(memory, capsys, tmp_path, monkeypatch):
    def run(*arguments):
        return main(arguments), *capsys.readouterr()

    project = enter_project(memory, run, tmp_path, monkeypatch)
    project.state = replace(project.state, kubeconfig=("urn", "server"))
    store(NEWEST)
    monkeypatch.setattr(observe, "admin_candidates", lambda _: [memory.credentials])
    monkeypatch.setattr(observe, "project_folder", Path.cwd)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    return project


def store(path):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(SNAPSHOT, path)


def wipe(machine):
    machine.enter_maintenance()
    machine.files.clear()


def empty(machine):
    machine.member = None
    machine.files.clear()


def lose(memory, *losses):
    for node, loss in zip(memory.control_planes, losses, strict=True):
        loss(memory[node.name])
    memory.etcd.members.clear()


def delete_machines(project, memory, *names):
    """Record what a refresh stores when the machines of the user's program no longer exist."""
    entries = [membership(name, memory[name].address, **{MACHINE_URN: "urn:deleted"}) for name in names]
    project.state = replace(project.state, resources=StateIndex(entries))


def power_off(machine):
    machine.power_off()


def update(project):
    """Return the error that stops an update before its first step, or an empty string."""
    try:
        asyncio.run(observe.require_etcd_data(project.state, topology(project)))
    except pulumi.RunError as error:
        return str(error)
    return ""


def topology(project):
    return load(project.stack, stack="demo")


def etcd_status(project):
    return "\n".join(json.loads(project.command("etcd", "status", "--output=json")[1])["findings"])


def status(project):
    report = json.loads(project.command("status", "--output=json")[1])
    return "\n".join([*report["findings"], *report["todo"]])


def follow(project, message, monkeypatch):
    words = shlex.split(re.search(r"run `([^`]*talos-stacks etcd restore[^`]*)`", message)[1])
    start = words.index("talos-stacks")
    with monkeypatch.context() as patch:
        for assignment in words[:start]:
            patch.setenv(*assignment.split("="))
        code, _, err = project.command(*words[start + 1 :], "--yes")
    assert code == 0, err


@pytest.mark.parametrize("version", ["v1.14.9", "v1.15.0"])
@pytest.mark.parametrize("source", [update, status, etcd_status])
@pytest.mark.parametrize(
    ("count", "losses"), [(1, [wipe]), (1, [empty]), (3, [wipe, wipe, wipe]), (3, [wipe, empty, empty])]
)
def test_restore_of_the_newest_snapshot_is_named_and_works(project, memory, losses, source, monkeypatch):
    lose(memory, *losses)
    message = source(project)
    assert PROBLEM in message and NEWEST in message and "apply its machine config" not in message
    assert memory.changes == []
    follow(project, message, monkeypatch)
    assert b"yesterday" in memory.etcd.snapshot and PROBLEM not in source(project)


@pytest.mark.parametrize("source", [update, status, etcd_status])
def test_nodes_whose_machines_are_deleted_are_lost(project, memory, source, monkeypatch):
    lose(memory, power_off, wipe, power_off)
    delete_machines(project, memory, "cp1", "cp3")
    message = source(project)
    assert "--lost cp1 --lost cp3" in message
    follow(project, message, monkeypatch)
    assert b"yesterday" in memory.etcd.snapshot and update(project) == ""


def test_one_machine_must_be_booted_if_all_are_deleted(project, memory, monkeypatch):
    lose(memory, power_off, power_off, power_off)
    delete_machines(project, memory, "cp1", "cp2", "cp3")
    message = update(project)
    assert f"boot a machine into maintenance mode at {memory['cp1'].address}" in message
    wipe(memory["cp1"])
    memory["cp1"].boot()
    follow(project, message, monkeypatch)
    assert b"yesterday" in memory.etcd.snapshot


@pytest.mark.parametrize("is_renamed", [False, True])
def test_vm_is_missing_if_the_state_of_its_cluster_lacks_it(project, is_renamed):
    stack = load(small_cluster("proxmox"))
    control_plane, worker = (node.name for node in stack.nodes)
    resources = StateIndex([] if is_renamed else [resource(tokens.CLUSTER, "small")])
    state = replace(project.state, resources=resources, memberships={control_plane, worker}, machines={worker})
    assert find_missing_machines(state, stack) == (set() if is_renamed else {control_plane})


def begin_boot(machine):
    empty(machine)
    machine.stage = Stage.BOOTING
    machine.services["etcd"] = None


def stop(machine):
    machine.stop_etcd()


@pytest.mark.parametrize("version", ["v1.14.9", "v1.15.0"])
@pytest.mark.parametrize("source", [update, status, etcd_status])
@pytest.mark.parametrize("last", [power_off, begin_boot, stop])
def test_one_node_that_may_have_data_is_no_total_loss(project, memory, last, source):
    wipe(memory["cp1"])
    wipe(memory["cp2"])
    last(memory["cp3"])
    assert PROBLEM not in source(project)


def test_confirmation_of_maintenance_mode_does_not_let_the_update_start(project, memory, monkeypatch):
    lose(memory, wipe, wipe, wipe)
    monkeypatch.setenv(RECONFIGURE, "cp1,cp2,cp3")
    assert update(project).startswith(f"nothing was changed: {PROBLEM}")


@pytest.mark.parametrize("source", [update, status, etcd_status])
def test_unfinished_first_update_has_lost_nothing(project, memory, source):
    lose(memory, wipe, empty, empty)
    project.state = replace(project.state, kubeconfig=None)
    assert PROBLEM not in source(project)


def test_status_sends_an_unfinished_first_update_to_up(project, memory):
    lose(memory, empty, empty, empty)
    project.state = replace(project.state, kubeconfig=None)
    assert "which bootstraps etcd" in status(project) and "restore quorum" not in status(project)


@pytest.mark.parametrize("operation", ["destroy", "refresh", "the check before a destroy"])
def test_only_an_update_is_stopped(project, memory, operation, monkeypatch):
    lose(memory, wipe, wipe, wipe)
    monkeypatch.setattr(observe, "invocations", lambda _: [SimpleNamespace(operation=operation)])
    if " " in operation:
        monkeypatch.setenv(CHECK_DELETION, "yes")
    assert update(project) == ""


@pytest.mark.parametrize(
    ("name", "is_named"),
    [
        ("backups/demo/memory-20261203T120000Z.auto.db.age", True),
        ("kept/memory-without-quorum-20261203T120000Z.db.age", True),
        ("kept/memory-20261201T120000Z.db.age", False),
        ("kept/memory-before-restore-20261203T120000Z.db.age", False),
        ("kept/memory-two-20261203T120000Z.db.age", False),
    ],
)
def test_newest_snapshot_is_searched_in_both_locations(project, memory, name, is_named):
    lose(memory, wipe, wipe, wipe)
    store(name)
    assert f"etcd restore {Path(name if is_named else NEWEST).absolute()}`" in update(project)


def test_missing_snapshot_is_told_from_a_location_that_cannot_be_listed(project, memory):
    lose(memory, wipe, wipe, wipe)
    Path(NEWEST).unlink()
    assert f"there is no snapshot in {Path('kept').absolute()} or {Path('backups/demo').absolute()}" in update(project)
    Path("kept").rmdir()
    Path("kept").write_text("")
    message = update(project)
    assert "the newest snapshot is unknown (cannot list" in message and "etcd restore SNAPSHOT`" in message
    store("backups/demo/memory-20261203T120000Z.auto.db.age")
    assert f"unless {Path('kept').absolute()} has a newer one" in update(project)


def test_runbook_shows_the_finding(project, memory):
    lose(memory, wipe, wipe, wipe)
    assert_documented("etcd-total-loss", project.command("etcd", "status")[1])


def test_node_that_has_just_answered_is_not_lost_because_it_goes_silent(project, memory, monkeypatch):
    """The machine of cp1 was deleted, and the user has booted another in its place."""

    async def ask_and_power_off(client_pool, node):
        answer = await in_maintenance(client_pool, node)
        memory[node.name].power_off()
        return answer

    lose(memory, wipe, empty, empty)
    delete_machines(project, memory, "cp1")
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.total_loss.in_maintenance", ask_and_power_off)
    message = update(project)
    assert PROBLEM in message and "--lost" not in message


def test_state_without_a_control_plane_node_has_lost_nothing(project, memory):
    state = DeployedState(kubeconfig=project.state.kubeconfig)
    assert asyncio.run(find_total_loss(state, topology(project), memory.credentials)) is None


def test_kubeadm_machines_may_have_the_data_during_a_migration(project, memory):
    lose(memory, wipe, wipe, wipe)
    assert asyncio.run(find_total_loss(project.state, load(valid("kubeadm")), memory.credentials)) is None


def test_snapshot_in_a_bucket_is_named_by_its_url(memory, tmp_path, monkeypatch):
    name = Path(NEWEST).name
    monkeypatch.setattr(SnapshotStorage, "names", lambda storage: [] if storage.is_default else [name])
    stack = load(small_cluster("bare-metal") | {"name": "memory", "backup": {"to": "s3://bucket/etcd/"}})
    message = TotalLoss(memory.control_planes, (), ()).describe(stack, tmp_path)
    assert f"run `talos-stacks etcd restore s3://bucket/etcd/{name}`" in message
