"""After an ordinary mistake, a command that takes a node down changes nothing, or only what it names."""

import pytest

from tests.cli.destroy.support import write_stack
from tests.cli.updates import Keyboard

pytestmark = pytest.mark.slow

ERASING = ["reset cp2", "wipe cp2 /dev/sdb", "etcd rejoin cp2"]
each_command = pytest.mark.parametrize("command", [*ERASING, "reboot cp2"])


def entry(settings, name):
    return next(node for node in settings["nodes"] if node["name"] == name)


def shift_addresses(settings):
    entry(settings, "cp2")["address"], entry(settings, "cp3")["address"] = "192.0.2.3", "192.0.2.99"


def swap_addresses(settings):
    entry(settings, "cp2")["address"], entry(settings, "cp3")["address"] = "192.0.2.3", "192.0.2.2"


def change_role(settings):
    entry(settings, "cp2")["role"] = entry(settings, "cp3")["role"] = "worker"


def rename_cluster(settings):
    settings["name"] = "staging"


def go_back_to_an_older_file(settings):
    del settings["nodes"][1:3]


def refusal(run, memory, command, *options):
    code, _, err = run(*command.split(), *options)
    assert (code, memory.changes) == (1, []), err
    return " ".join(err.split())


@each_command
@pytest.mark.parametrize(
    ("mistake", "fact"),
    [
        (shift_addresses, "192.0.2.3, which belongs to cp3, in the stack file, but is deployed at 192.0.2.2"),
        (swap_addresses, "192.0.2.3, which belongs to cp3, in the stack file, but is deployed at 192.0.2.2"),
        (change_role, "has the role worker in the stack file, but is deployed as a controlplane"),
        (rename_cluster, "has the name staging in the stack file, but is deployed as memory"),
        (go_back_to_an_older_file, "cp2 is deployed as a controlplane at 192.0.2.2, but is not in the stack file"),
    ],
)
def test_state_contradicts_the_stack_file(run, memory, settings, command, mistake, fact):
    mistake(settings)
    write_stack(settings)
    assert fact in refusal(run, memory, command, "--yes")


@pytest.mark.parametrize("command", ERASING)
@pytest.mark.parametrize(
    ("mistake", "fact"),
    [(swap_addresses, "its hostname is cp3, not cp2"), (rename_cluster, "its cluster is memory, not staging")],
)
def test_without_a_state_the_machine_contradicts_the_stack_file(
    run, memory, settings, pulumi_cli, command, mistake, fact
):
    pulumi_cli.resources = []
    mistake(settings)
    write_stack(settings)
    assert fact in refusal(run, memory, command, "--yes", "--talosconfig", "talosconfig")


@each_command
def test_node_of_another_cluster_at_the_address_is_left_alone(run, memory, command):
    memory["cp2"].cluster_name = "staging"
    assert "its cluster is staging, not memory" in refusal(run, memory, command, "--yes")


@each_command
def test_member_that_fails_during_the_question_keeps_the_node_up(run, memory, monkeypatch, command):
    name = "memory" if command.startswith("reboot") else "cp2"
    monkeypatch.setattr("sys.stdin", Keyboard(f"{name}\n", memory["cp3"].power_off))
    code, _, err = run(*command.split())
    assert code == 1 and "cp3" in err.partition(f"Type {name}")[2]
    assert set(memory.changes) <= {"annotate cp2"}


def test_system_disk_with_the_name_of_a_data_disk_is_not_wiped(run, memory):
    system, data = memory["w1"].disks
    system.name, data.name = data.name, system.name
    assert "not a writable data disk" in refusal(run, memory, "wipe w1 /dev/sdb", "--yes")


@pytest.mark.parametrize("command", ["reset cp2", "etcd rejoin cp2"])
def test_data_disk_with_the_name_of_the_system_disk_outlives_an_erasure(run, memory, command):
    system, data = memory["cp2"].disks
    system.name, data.name = data.name, system.name
    code, _, err = run(*command.split(), "--yes")
    (request,) = memory.requests("Reset")
    assert (code, list(request.user_disks_to_wipe), data.filesystem) == (0, [], "xfs"), err
