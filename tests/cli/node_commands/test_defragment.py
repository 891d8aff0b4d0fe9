"""What `etcd defragment` requires before it interrupts a member."""

import json
import os

from tests.cli.destroy.support import write_stack
from tests.engine.lock_holders import lock_of


def raise_alarm(memory, kind):
    memory.etcd.alarms.append((memory["cp3"].member.id, kind))


def test_every_member_is_defragmented_under_the_lock(run, memory, tmp_path):
    locks = []
    for name in ("cp1", "cp2", "cp3"):
        memory.before(f"EtcdDefragment {name}", lambda: locks.extend(tmp_path.glob(".pulumi/locks/**/*.json")))
    code, _, err = run("etcd", "defragment")
    assert (code, [lock.exists() for lock in locks]) == (0, [False] * 3), err


def test_lock_of_an_update_stops_the_command_unless_etcd_is_full(run, memory, tmp_path):
    folder = tmp_path / ".pulumi/locks/organization/talos-stacks/lab"
    folder.mkdir(parents=True)
    (folder / "update.json").write_text(json.dumps(lock_of(os.getpid(), hostname="elsewhere")))
    code, _, err = run("etcd", "defragment")
    assert (code, memory.changes) == (1, []) and "elsewhere" in err
    raise_alarm(memory, "NOSPACE")
    code, _, err = run("etcd", "defragment")
    assert (code, len(memory.requests("EtcdDefragment"))) == (0, 3), err


def test_damaged_member_stops_the_command(run, memory):
    raise_alarm(memory, "CORRUPT")
    code, _, err = run("etcd", "defragment")
    assert (code, memory.changes) == (1, []) and "CORRUPT" in err


def test_alarm_of_damage_during_the_command_is_not_cleared(run, memory):
    raise_alarm(memory, "NOSPACE")
    memory.after("EtcdDefragment cp1", lambda: raise_alarm(memory, "CORRUPT"))
    code, _, err = run("etcd", "defragment", "--disarm")
    assert (code, memory.requests("EtcdAlarmDisarm")) == (1, []) and "CORRUPT" in err


def test_dead_member_stops_the_command_unless_etcd_is_full(run, memory):
    memory["cp3"].power_off()
    code, _, err = run("etcd", "defragment")
    assert (code, memory.changes) == (1, []) and "cp3 is unknown" in err
    raise_alarm(memory, "NOSPACE")
    code, _, err = run("etcd", "defragment", "--disarm")
    assert (code, memory.etcd.alarms) == (0, []) and "skipped, because its member is not up" in err
    assert memory.changes[:-1] == ["EtcdDefragment cp2", "EtcdDefragment cp1"]


def test_retiring_node_is_defragmented_while_it_is_a_member(run, memory, settings):
    settings["nodes"][2]["retire"] = True
    write_stack(settings | {"rollout": {"acceptQuorumLoss": True}})
    raise_alarm(memory, "NOSPACE")
    code, _, err = run("etcd", "defragment", "--disarm", "--talosconfig", "talosconfig")
    assert (code, len(memory.requests("EtcdDefragment"))) == (0, 3), err
