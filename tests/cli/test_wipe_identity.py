"""What `talos-stacks wipe` and `reset` leave on the disks of a simulated node, which can swap their names."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
import yaml

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.clients.talos.hardware import read_hardware
from talos_stacks.lifecycle.inspection.disks import disk_faults
from talos_stacks.lifecycle.inspection.effects import probe_system_disk
from talos_stacks.lifecycle.node.leftover_cordons import remove_leftover_cordons
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.simulator.machine.hardware import Disk
from tests.advice.following import follow
from tests.cli.machines import Commands, add_data_disk, succeed
from tests.lifecycle.inspection.support import GIB, config
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.simulator.machine.lab import cluster_of, has_booted, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
NODES = ("cp1", "w1")
cluster = cluster_of(*NODES)


@pytest.fixture
def commands(cluster, tmp_path, monkeypatch):
    """The node w1 has a volume on /dev/sdb with the serial OLD, and on /dev/sdc with the serial KEEP."""
    runner = Commands(cluster, tmp_path / "checkout", NODES)
    runner.patch_state(monkeypatch)
    machine, disks = cluster.named("w1"), (Disk("/dev/sdb", serial="OLD"), Disk("/dev/sdc", serial="KEEP"))
    machine.hardware = replace(machine.hardware, disks=(machine.hardware.disks[0], *disks))
    for disk in disks:
        machine.partitions.wipe_disks([disk.name])
        machine.partitions.add(disk.name, f"u-{disk.serial.lower()}", 1 << 30).filesystem = "xfs"
    return runner


def volumes(commands):
    return {it.label: it.disk for it in commands.lab.named("w1").partitions if it.label.startswith("u-")}


async def leftovers(commands):
    node = await (await api(commands.lab)).nodes.one("w1")
    ours = [key for key in node["metadata"].get("annotations", {}) if key.startswith("talos-stacks.dev/")]
    return ours + ["cordon"] * bool(node["spec"].get("unschedulable"))


async def wait_for_next_boot(machine, boot):
    await until(lambda: has_booted(machine) and machine.session.boot_id != boot, "the next boot")


async def time_out_during_a_swap(commands):
    machine = commands.lab.named("w1")
    boot = machine.session.boot_id
    commands.lab.faults.set("w1", "disks-swap")
    with pytest.MonkeyPatch.context() as patch:
        timeout = NotReady("w1", "the reboot", "no response", "check its console", waited=60)
        patch.setattr(NodeReboot, "wait_for_reboot", AsyncMock(side_effect=timeout))
        code, _, err = await commands.run("wipe", "w1", "/dev/sdb", "--yes")
    assert code == 1 and "/dev/sdb (serial OLD, 64.0 GiB, LAB-DISK) holds xfs (u-old)" in err
    assert "to continue, run: talos-stacks wipe w1 OLD --stack demo" in err
    await wait_for_next_boot(machine, boot)
    assert volumes(commands) == {"u-keep": "/dev/sdb"}


async def test_repetition_after_a_timeout_and_a_swap_wipes_no_second_disk(commands):
    resets = len(commands.lab.events("reset"))
    await time_out_during_a_swap(commands)
    code, out, err = await commands.run("wipe", "w1", "/dev/sdb", "--yes")
    assert code == 0 and "an earlier run wiped OLD" in out, err
    assert "/dev/sdb means the disk with serial OLD" in err
    assert volumes(commands) == {"u-keep": "/dev/sdb"} and len(commands.lab.events("reset")) == resets + 1
    assert await leftovers(commands) == []


async def test_name_stays_bound_after_an_update_until_the_advice_is_followed(commands, tmp_path):
    await time_out_during_a_swap(commands)
    lab = commands.lab
    control_planes = [NodeRef("cp1", lab.named("cp1").hardware.address)]
    assert await remove_leftover_cordons([lab.named("w1").hardware.address], control_planes, lab.credentials(), print)
    code, _, err = await commands.run("wipe", "w1", "/dev/sdb", "--yes")
    assert code == 1 and "/dev/sdb was the disk with serial OLD, which is now /dev/sdc" in err
    await follow(lab, err, tmp_path)
    assert volumes(commands) == {"u-keep": "/dev/sdb"}
    _, _, err = await commands.run("wipe", "w1", "/dev/sdb")
    assert "serial KEEP" in err and "confirm it with --yes" in err


async def test_advice_frees_a_node_for_another_install_disk(commands):
    machine, moved = commands.lab.named("w1"), config(install={"disk": "/dev/sdb"})
    address, system_disk = machine.hardware.address, machine.partitions.system_disk
    machine.partitions.wipe_disks(["/dev/sdb", "/dev/sdc"])
    add_data_disk(machine)
    data = machine.partitions.add("/dev/sdb", "u-data", GIB)
    async with Client(address, commands.lab.credentials()) as client:
        (fault,) = [fault async for fault in probe_system_disk(Mock(config=moved, client=client))]
    assert system_disk in fault.problem
    setting = yaml.safe_load(fault.hint.split("`")[1].removeprefix("rollout.reset."))
    commands.cluster["rollout"]["reset"] = setting
    await succeed(commands, "reset", "w1", "--yes")
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    async with Client(address, None) as client:
        assert list(disk_faults(moved, await read_hardware(client), is_new=True)) == []
    assert list(machine.partitions) == [data]
