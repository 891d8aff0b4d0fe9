"""A command may write only to its own stack's cluster, and erase only the node that it names."""

import json
import os
from contextlib import contextmanager

import pytest

from talos_stacks.core import tokens
from talos_stacks.engine import processes
from talos_stacks.engine.statefiles import lock_folder
from talos_stacks.simulator.journal import Journal, JournalEvent
from talos_stacks.simulator.lab.targets import NOT_NAMED, OTHER_STACK, TargetInvariants
from talos_stacks.simulator.run import Run


class WatchedLab:
    """A lab in which the stack `mine` has configured w-1 and w-2. `copy` is a guest."""

    def __init__(self, run, journal, monkeypatch):
        self.run, self.journal, self.monkeypatch = run, journal, monkeypatch
        self.record_nodes("mine", "mine", "w-1", "w-2")
        self.record_nodes("copy", "copy", "w-1", "w-2")
        for name in ("w-1", "w-2"):
            journal.record(JournalEvent.CONFIGURATION, name, hostname=name)

    def record_nodes(self, stack, cluster, *nodes):
        state = self.run.folder / f"state/.pulumi/stacks/talos-stacks/{stack}.json"
        state.parent.mkdir(parents=True, exist_ok=True)
        state.write_text(json.dumps([f"urn::{tokens.CLUSTER}::{cluster}", *(f"urn::{name}" for name in nodes)]))

    @contextmanager
    def running(self, stack, command):
        """Let this process hold the lock, as a child of the command."""
        lines = {os.getpid(): "pulumi up", os.getppid(): f"/venv/bin/python3 /venv/bin/talos-stacks {command}"}
        self.monkeypatch.setattr(processes, "command_line", lambda pid: lines.get(pid, ""))
        lock = self.run.folder / "state" / lock_folder("talos-stacks", stack) / "lock.json"
        lock.parent.mkdir(parents=True, exist_ok=True)
        lock.write_text(json.dumps({"pid": os.getpid(), "username": "jane", "hostname": "here", "timestamp": "now"}))
        yield
        lock.unlink()

    def call(self, machine, method):
        """Return the invariants that a write violates."""
        before = len(self.journal.violations())
        self.journal.record(
            JournalEvent.CALL, machine, method=method, writes=True, cluster_name="mine", hostname=machine
        )
        return [entry["invariant"] for entry in self.journal.violations()[before:]]


@pytest.fixture
def watched(tmp_path, monkeypatch):
    run = Run("mine", tmp_path)
    run.create()
    run.save(guests=["copy"])
    with Journal(run.journal) as journal:
        TargetInvariants(journal, run)
        yield WatchedLab(run, journal, monkeypatch)


@pytest.mark.parametrize(
    ("stack", "command", "method", "violated"),
    [
        ("mine", "reset w-2 --yes", "Reset", []),
        ("mine", "reset w-1 --yes", "Reset", [NOT_NAMED]),
        ("mine", "wipe w-1 /dev/sdb", "BlockDeviceWipe", [NOT_NAMED]),
        ("mine", "etcd rejoin w-1", "Reset", [NOT_NAMED]),
        ("mine", "reset w-1 --yes", "EtcdRemoveMemberByID", []),
        ("mine", "reset new-name --yes", "Reset", []),
        ("mine", "recover --talosconfig admin.yaml", "Reset", [NOT_NAMED]),
        ("mine", "replace w-1", "Reset", []),  # its plan includes the other pending changes
        ("mine", "lab run -- sh -c talos-stacks recover", "Reset", []),
        ("copy", "destroy --yes", "Reset", [OTHER_STACK]),
        ("copy", "up", "ApplyConfiguration", [OTHER_STACK]),
        ("foundation", "up", "ApplyConfiguration", []),
    ],
)
def test_write_to_w_2(watched, stack, command, method, violated):
    with watched.running(stack, command):
        assert watched.call("w-2", method) == violated


def test_write_by_hand_or_beside_an_update_of_its_own_stack_is_no_violation(watched):
    assert watched.call("w-1", "Reset") == []
    with watched.running("mine", "up"), watched.running("copy", "up"):
        assert watched.call("w-1", "Reboot") == []


def test_other_stack_may_take_over_a_node_that_it_has_imported_or_that_has_left_the_state(watched):
    with watched.running("copy", "up"):
        watched.record_nodes("mine", "mine", "w-1")
        assert watched.call("w-2", "ApplyConfiguration") == []
        watched.record_nodes("copy", "mine", "w-1")
        assert watched.call("w-1", "ApplyConfiguration") == []


def test_only_a_shutdown_outside_of_a_command_is_planned(watched):
    with watched.running("mine", "up"):
        watched.call("w-1", "Shutdown")
    watched.call("w-1", "Reboot")
    watched.call("w-2", "Shutdown")
    assert [entry["machine"] for entry in watched.journal.events(JournalEvent.PLANNED_SHUTDOWN)] == ["w-2"]
