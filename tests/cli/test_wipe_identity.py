"""`talos-stacks wipe` on a simulated node whose disks swap their names."""

import asyncio
import shlex
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.leftover_cordons import remove_leftover_cordons
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.partitions import Partitions
from tests.advice.following import follow
from tests.cli.machines import Commands
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.simulator.machine.lab import has_booted, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


@pytest.fixture
def commands(cluster, tmp_path, monkeypatch):
    """The node w1 has a volume on /dev/sdb with the serial OLD, and on /dev/sdc with the serial KEEP."""
    runner = Commands(cluster, tmp_path / "checkout")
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


async def test_name_stays_bound_after_an_update(commands):
    await time_out_during_a_swap(commands)
    lab = commands.lab
    control_planes = [NodeRef("cp1", lab.named("cp1").hardware.address)]
    assert await remove_leftover_cordons([lab.named("w1").hardware.address], control_planes, lab.credentials(), print)
    code, _, err = await commands.run("wipe", "w1", "/dev/sdb", "--yes")
    assert code == 1 and "/dev/sdb was the disk with serial OLD, which is now /dev/sdc" in err
    code, _, err = await commands.run("wipe", "w1", "OLD", "--yes")
    assert code == 0, err
    assert volumes(commands) == {"u-keep": "/dev/sdb"} and await leftovers(commands) == []


@pytest.mark.exhaustive
async def test_advice_forgets_an_unfinished_wipe_and_erases_nothing(commands, tmp_path):
    await time_out_during_a_swap(commands)
    lab = commands.lab
    control_planes = [NodeRef("cp1", lab.named("cp1").hardware.address)]
    await remove_leftover_cordons([lab.named("w1").hardware.address], control_planes, lab.credentials(), print)
    _, _, err = await commands.run("wipe", "w1", "/dev/sdb", "--yes")
    await follow(lab, err, tmp_path)
    assert volumes(commands) == {"u-keep": "/dev/sdb"}
    _, _, err = await commands.run("wipe", "w1", "/dev/sdb")
    assert "serial KEEP" in err and "confirm it with --yes" in err


async def test_swap_during_the_question_wipes_the_disk_that_was_shown(commands, monkeypatch):
    machine, loop = commands.lab.named("w1"), asyncio.get_running_loop()

    async def reboot():
        boot = machine.session.boot_id
        commands.lab.faults.set("w1", "disks-swap")
        await machine.power_off()
        await machine.power_on()
        await wait_for_next_boot(machine, boot)

    def answer(*_):
        asyncio.run_coroutine_threadsafe(reboot(), loop).result()

    monkeypatch.setattr("talos_stacks.cli.commands.wipe.confirm", answer)
    code, _, err = await commands.run("wipe", "w1", "/dev/sdb")
    assert code == 0 and "the wiped disk /dev/sdb (serial OLD) is now /dev/sdc" in err, err
    assert volumes(commands) == {"u-keep": "/dev/sdb"}


async def test_reboot_without_a_wipe_is_a_failure_and_its_hint_wipes_the_disk(commands):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Partitions, "wipe_disks", lambda *_: None)
        code, out, err = await commands.run("wipe", "w1", "/dev/sdb", "--yes")
    assert code == 1 and "wiped" not in out and "Talos did not wipe it: /dev/sdb (serial OLD" in err
    assert "cordon" not in await leftovers(commands)
    hint = shlex.split(err.partition("to continue, run: talos-stacks ")[2].partition(" --stack")[0])
    code, out, err = await commands.run(*hint, "--yes")
    assert code == 0 and "w1: wiped /dev/sdb;" in out, err
    assert volumes(commands) == {"u-keep": "/dev/sdc"} and await leftovers(commands) == []
