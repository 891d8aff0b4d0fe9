"""A command that takes a node down does its work, and then fails while the list of open records has an entry."""

import pytest

from talos_stacks.lifecycle.node.annotations import UNVERIFIED, command_annotation
from tests.cli.destroy.support import write_stack
from tests.lifecycle.node.data_disks import with_second_disk

pytestmark = pytest.mark.parametrize(
    ("command", "call"),
    [("reboot w1", "Reboot"), ("wipe w1 /dev/sdb", "Reset"), ("reset w1", "Reset"), ("etcd rejoin cp3", "Reset")],
)


@pytest.fixture(autouse=True)
def _data_disks(memory):
    with_second_disk(memory["w1"])


@pytest.mark.parametrize("is_held", [False, True])
def test_entry_of_another_node_fails_the_command_unless_it_is_held(run, memory, settings, command, call, is_held):
    memory.kubernetes.annotations("w2").update(command_annotation(None, [{"serial": "DATA"}]))
    write_stack(settings | {"nodes": [node | {"hold": is_held and node["name"] == "w2"} for node in settings["nodes"]]})
    code, out, err = run(*command.split(), "--yes")
    assert out and memory.requests(call) and "to continue" not in err
    assert (code, "w2: a wipe of its disks did not finish" in err) == ((0, False) if is_held else (1, True))


def test_node_that_is_healthy_again_loses_its_entry(run, memory, command, call):
    memory.kubernetes.annotations("w2")[UNVERIFIED] = "true"
    assert run(*command.split(), "--yes")[0] == 0
    assert memory.requests(call) and UNVERIFIED not in memory.kubernetes.annotations("w2")
