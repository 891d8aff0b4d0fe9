"""The journal says which machine and disks were erased, and which cluster received a write."""

import pytest

from talos_stacks.clients.talos.gen.machine_pb2 import ResetRequest
from talos_stacks.clients.talos.gen.storage_pb2 import BlockDeviceWipeRequest
from talos_stacks.simulator.machine.hardware import Disk
from tests.simulator.machine.devices import configure, restart, volume, volume_status
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import labels, start_machine

pytestmark = pytest.mark.slow

DISKS = [{"serial": "SYSTEM"}, {"name": "/dev/sdb", "serial": "B"}, {"name": "/dev/sdc", "serial": "C"}]


def erasures(lab: Lab) -> list[tuple]:
    keys = ("what", "serials", "cluster_name", "hostname")
    assert {entry["uuid"] for entry in lab.events("erased")} <= {"uuid-a"}
    return [tuple(entry[key] for key in keys) for entry in lab.events("erased")]


async def test_each_erasure_names_its_disks_and_the_node_that_had_them(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11, disks=DISKS)
    await lab.call(machine, "BlockDeviceWipe", BlockDeviceWipeRequest(devices=[{"device": "sdb"}]))
    await restart(lab, machine, "Reset", labels("EPHEMERAL"))
    await lab.call(machine, "Reset", ResetRequest(reboot=True, user_disks_to_wipe=["/dev/sdc"]))
    await until(lambda: len(lab.events("maintenance")) == 2, "maintenance mode")
    await machine.delete()
    assert erasures(lab) == [
        ("wipe", ["B"], "demo", "a"),
        ("reset", ["SYSTEM"], "demo", "a"),
        ("reset", ["SYSTEM", "C"], "demo", "a"),
        ("deletion", ["SYSTEM", "B", "C"], "", ""),
    ]
    assert [entry["labels"] for entry in lab.events("erased")] == [[], ["EPHEMERAL"], [], []]


async def test_installation_over_data_and_detached_volume_are_erasures(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    machine.partitions.add("/dev/sda", "u-old", 1)
    await configure(lab, machine)
    machine.set_disks([Disk(**disk) for disk in DISKS[:2]])
    assert erasures(lab) == [("installation", ["SYSTEM"], "", ""), ("detachment", ["C"], "demo", "a")]


async def test_cloud_volume_brings_its_partitions_and_etcd_data_to_the_next_machine(lab: Lab) -> None:
    disks = [DISKS[0], DISKS[1] | {"persistent": True}, DISKS[2]]
    old = await lab.in_maintenance("a", 11, disks=disks)
    old.partitions.add(disks[1]["name"], "EPHEMERAL", 1)
    old.partitions.add(disks[2]["name"], "u-lost", 1)
    old.member = 7
    (old.directory / "etcd").mkdir()
    await old.delete()
    new = await lab.in_maintenance("b", 12, disks=disks)
    assert [partition.label for partition in new.partitions] == ["EPHEMERAL"]
    assert new.member == 7 and (new.directory / "etcd").exists()


async def test_write_names_its_receiver_and_dry_run_is_no_write(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await lab.apply(machine, lab.configuration("a"), dry_run=True)
    await restart(lab, machine)
    writes = [(it["method"], it["cluster_name"], it["hostname"]) for it in lab.events("call") if it.get("writes")]
    assert writes == [("ApplyConfiguration", "", ""), ("Reboot", "demo", "a")]


async def test_disks_swap_names_once_and_keep_their_volumes(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    await configure(lab, machine, volume("x", "disk.serial == 'B'"))
    await volume_status(machine, "u-x")
    lab.faults.set("a", "disks-swap")
    assert (await volume_status(machine, "u-x")).location == "/dev/sdb1"
    for _ in range(2):
        await restart(lab, machine)
        assert (await volume_status(machine, "u-x")).location == "/dev/sdc1"
    assert {disk.serial: disk.name for disk in machine.hardware.disks}["C"] == "/dev/sdb"
