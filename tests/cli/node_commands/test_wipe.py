"""`wipe` erases the disks that its question has shown, and says what a repetition does."""

import json
import time

import pytest

from talos_stacks.lifecycle.node.annotations import COMMAND, CORDON
from tests.cli.destroy.support import write_stack
from tests.cli.updates import Keyboard
from tests.lifecycle.node.data_disks import contents, swap_names, with_second_disk
from tests.memory_cluster.errors import HttpError

WIPE = ("wipe", "w1", "/dev/sdb")


@pytest.fixture(autouse=True)
def machine(memory):
    return with_second_disk(memory["w1"])


def test_swap_during_the_question_wipes_the_disk_that_was_shown(run, machine, monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("w1\n", lambda: swap_names(machine)))
    code, out, err = run(*WIPE)
    assert (code, contents(machine)) == (0, {"DATA": "", "KEEP": "xfs"}) and "/dev/sdb" in out
    headline, disk = err.partition("Type w1")[0].splitlines()
    assert "/dev/sdb" in headline and "DATA" in disk


def test_system_disk_is_rejected_with_a_list_of_the_data_disks(run, memory):
    code, _, err = run("wipe", "w1", "/dev/sda", "--yes")
    assert (code, memory.changes) == (1, []) and "DATA" in err and "KEEP" in err


@pytest.mark.parametrize("flags", [[], ["--talosconfig", "talosconfig"]])
def test_failure_names_the_disk_by_its_serial_in_the_next_command(run, machine, flags):
    machine.aborted_resets = 1
    code, out, err = run(*WIPE, "--yes", *flags)
    assert (code, out) == (1, "") and "talos-stacks wipe w1 DATA" in err and ("--talosconfig" in err) is bool(flags)


@pytest.mark.parametrize("filesystem", ["", "ext4"])
def test_repetition_after_a_swap_wipes_nothing_and_explains_the_name(run, memory, machine, filesystem):
    memory.fail("uncordon", HttpError(403))
    assert run(*WIPE, "--yes")[0] == 1
    memory.clear_hooks()
    memory.kubernetes.add_pod("one-off", "w1")["metadata"]["ownerReferences"] = []
    machine.disks[1].filesystem = filesystem
    swap_names(machine)
    code, out, err = run(*WIPE, "--yes")
    assert (code, contents(machine), memory.kubernetes.cordoned) == (0, {"DATA": filesystem, "KEEP": "xfs"}, [])
    headline, disk, meaning, *_ = err.splitlines()
    assert "/dev/" not in headline and "/dev/sdc" in disk and "/dev/sdb" in meaning and "one-off" not in err
    assert "DATA" in out and ("again with" in out) is bool(filesystem)


def test_repetition_of_a_run_that_recorded_no_disks_shows_all_and_wipes_none(run, memory):
    marker = {"command": " ".join(WIPE), "boot": "earlier", "at": time.time(), "was_ready": True, "was_serving": True}
    memory.kubernetes.annotations("w1")[COMMAND] = json.dumps(marker)
    memory.kubernetes.cordon("w1", CORDON)
    memory.fail("uncordon", HttpError(403))
    assert "talos-stacks wipe w1 /dev/sdb" in run(*WIPE, "--yes")[2]
    memory.clear_hooks()
    code, out, err = run(*WIPE, "--yes")
    assert (code, memory.requests("Reset")) == (0, []) and "DATA" in err and "KEEP" in err and "serial" in out


class TestTwoControlPlanes:
    @pytest.fixture
    def memory(self, empty_memory):
        return empty_memory.populate(2, 1)

    def test_wipe_needs_accept_quorum_loss(self, run, memory, settings):
        code, _, err = run("wipe", "cp2", "/dev/sdb", "--yes")
        assert (code, memory.requests("cordon")) == (1, []) and "set rollout.acceptQuorumLoss" in err
        write_stack(settings | {"rollout": {"acceptQuorumLoss": True}})
        code, out, err = run("wipe", "cp2", "/dev/sdb", "--yes")
        assert code == 0 and "cp2: wiped /dev/sdb; the node is schedulable again" in out, err
