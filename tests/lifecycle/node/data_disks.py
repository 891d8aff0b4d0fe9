"""Two data disks on a machine in memory: DATA is /dev/sdb, and KEEP is /dev/sdc."""

from tests.memory_cluster.machine import Disk


def with_second_disk(machine):
    machine.disks.append(Disk("sdc", "KEEP"))
    return machine


def swap_names(machine):
    _, first, second = machine.disks
    first.name, second.name = second.name, first.name


def contents(machine):
    return {disk.serial: disk.filesystem for disk in machine.disks if not disk.is_system}
