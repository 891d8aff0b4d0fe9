"""A command that takes a node down changes nothing until the user has typed the right name."""

import pytest

from tests.cli.answers import assert_declined
from tests.cli.updates import Keyboard

pytestmark = pytest.mark.slow

ERASING = [("reset w1", "w1"), ("wipe w1 /dev/sdb", "w1"), ("etcd rejoin cp3", "cp3")]


@pytest.mark.parametrize(
    ("command", "name", "change"),
    [
        ("reset w1", "w1", "Reset w1"),
        ("wipe w1 /dev/sdb", "w1", "Reset w1"),
        ("reboot w1", "memory", "Reboot w1"),
        ("etcd rejoin cp3", "cp3", "Reset cp3"),
        ("etcd disarm", "memory", "EtcdAlarmDisarm"),
    ],
)
def test_only_the_name_confirms(run, memory, monkeypatch, command, name, change):
    if command == "etcd disarm":
        memory.etcd.alarms.append((memory["cp3"].member.id, "CORRUPT"))
    assert_declined(run, monkeypatch, command.split(), name=name, observe=memory.changes.copy)
    monkeypatch.setattr("sys.stdin", Keyboard(f"{name}\n"))
    code, _, err = run(*command.split())
    assert (code, len(memory.requests(change))) == (0, 1), err


@pytest.mark.parametrize(("command", "name"), ERASING)
def test_question_names_the_pods_that_are_lost(run, memory, command, name):
    memory.kubernetes.add_pod("one-off", name)["metadata"]["ownerReferences"] = []
    code, _, err = run(*command.split())
    assert code == 1 and "one-off" in err


@pytest.mark.parametrize(("command", "name"), ERASING)
def test_machine_that_is_swapped_during_the_question_is_not_erased(run, memory, monkeypatch, command, name):
    monkeypatch.setattr("sys.stdin", Keyboard(f"{name}\n", lambda: setattr(memory[name], "hostname", "other")))
    code, _, err = run(*command.split())
    assert (code, memory.changes) == (1, []) and "other" in err.partition(f"Type {name}")[2]


@pytest.mark.parametrize(("command", "name"), ERASING)
def test_node_is_erased_under_the_lock_and_longhorns_next_step_is_named(run, memory, tmp_path, command, name):
    locks = []
    memory.before("Reset", lambda: locks.extend(tmp_path.glob(".pulumi/locks/**/*.json")))
    node = {"metadata": {"name": name}, "spec": {"disks": {"data": {"path": "/var/mnt/data"}}}}
    memory.after("Reset", lambda: memory.kubernetes.add("nodes.longhorn.io", node))
    code, out, err = run(*command.split(), "--yes")
    assert (code, [lock.exists() for lock in locks]) == (0, [False]) and name in out and "talos-stacks doctor" in err
