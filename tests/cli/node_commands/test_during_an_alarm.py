"""A higher quota needs reboots while etcd is full, so that no Node, Lease or mirror pod can be written."""

from tests.lifecycle.node.outages import raise_alarm


def test_control_planes_reboot_and_the_alarm_is_cleared(run, memory):
    raise_alarm(memory)
    code, _, err = run("reboot", "cp1", "cp2", "cp3", "--yes")
    assert (code, [memory[node.name].boots for node in memory.control_planes]) == (0, [2, 2, 2]), err
    assert (run("etcd", "disarm")[0], memory.etcd.alarms) == (0, [])
