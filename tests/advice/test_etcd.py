"""Advice that restores etcd or rejoins a member is followed as it is printed."""

import json

import pytest

from talos_stacks.cli.main import main
from tests.advice.following import option_in, own_command
from tests.cli.etcd_restore.project import SNAPSHOT, enter_project
from tests.cli.memory_project import write_project
from tests.cli.memory_pulumi import memory_pulumi

pytestmark = pytest.mark.slow


@pytest.fixture
def project(memory, capsys, tmp_path, monkeypatch):
    return enter_project(memory, lambda *arguments: (main(arguments), *capsys.readouterr()), tmp_path, monkeypatch)


def error_of(project, *arguments):
    code, _, err = project.command(*arguments)
    assert code == 1, err
    return " ".join(err.split())


def succeed(project, *arguments):
    code, _, err = project.command(*arguments, "--yes")
    assert code == 0, err


def erased(memory):
    return [change.removeprefix("Reset ") for change in memory.changes if change.startswith("Reset")]


def test_lost_quorum_is_restored_on_the_survivor(project, memory):
    for name in ("cp2", "cp3"):
        memory[name].power_off()
    lost = option_in(project.rejection("--yes"), "pass")
    finding = json.loads(project.command("etcd", "status", "--output=json")[1])["findings"][0]
    command = own_command(finding, "etcd restore", SNAPSHOT=SNAPSHOT)
    assert command[3:7] == [lost, "cp2", lost, "cp3"]
    assert "all of /var (the EPHEMERAL partition) is erased on cp1" in error_of(project, *command)
    succeed(project, *command)
    assert b"yesterday" in memory.etcd.snapshot and erased(memory) == ["cp1"] and memory.etcd.leader


def test_member_that_was_removed_from_etcd_rejoins(memory, capsys, tmp_path, monkeypatch):
    write_project(memory, memory_pulumi(tmp_path, monkeypatch), tmp_path, monkeypatch)
    memory.etcd.remove(memory["cp3"].member.id)
    assert (main(["reboot", "cp1", "--yes"]), memory["cp1"].boots) == (1, 1)
    error = " ".join(capsys.readouterr().err.split())
    assert "erases all of /var" in error
    assert main([*own_command(error, "etcd rejoin"), "--yes"]) == 0
    assert erased(memory) == ["cp3"] and memory.etcd.names == ["cp1", "cp2", "cp3"]
    assert main(["reboot", "cp1", "--yes"]) == 0


class TestOnlyMember:
    @pytest.fixture
    def memory(self, empty_memory):
        return empty_memory.populate(1, 0)

    def test_it_is_restored_instead_of_rejoined(self, project, memory):
        memory.etcd.alarms.append((memory["cp1"].member.id, "CORRUPT"))
        error = error_of(project, "etcd", "rejoin", "cp1", "--yes")
        succeed(project, *own_command(error, "etcd restore", SNAPSHOT=SNAPSHOT))
        assert b"yesterday" in memory.etcd.snapshot
