"""`talos-stacks reboot` and its soak, against simulated nodes with real etcd."""

import asyncio
import json
import os
import re
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.cli.commands.preview.pulumi_preview import PulumiPreview, Step
from talos_stacks.cli.commands.preview.summary import Preview
from talos_stacks.cli.commands.pulumi import run_pulumi
from talos_stacks.lifecycle.node import losses
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, SOAK, Marker, Phase
from talos_stacks.lifecycle.rollout import soak, steps
from talos_stacks.pulumi_cli.lock_holders import LockHolder
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.pulumi_cli.stack_lock import hold_stack_lock
from talos_stacks.pulumi_cli.statefiles import lock_folder
from talos_stacks.pulumi_state import DeployedCluster, StateIndex
from tests.cli.machines import Commands, add_data_disk
from tests.clients.kubernetes.server import pod
from tests.docs.outputs import assert_documented
from tests.lifecycle.kubernetes_upgrade.support import api
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]


@pytest.fixture
def commands(cluster: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Commands:
    runner = Commands(cluster, tmp_path / "checkout")
    runner.patch_state(monkeypatch)
    monkeypatch.setattr("talos_stacks.cli.commands.reboot.pulumi_executable", lambda: Path("pulumi"))
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    monkeypatch.setattr("sys.stdin.isatty", lambda: False)
    monkeypatch.setattr(soak, "POLL_SECONDS", 0.1)
    return runner


def lock_stack(commands: Commands) -> None:
    folder = commands.folder.parent / lock_folder("talos-stacks", "demo")
    folder.mkdir(parents=True, exist_ok=True)
    holder = {"hostname": "runner", "pid": 1, "username": "ci", "timestamp": "2026-01-01T00:00:00Z"}
    (folder / "lock.json").write_text(json.dumps(holder))


def lock_files(commands: Commands) -> list[Path]:
    return list((commands.folder.parent / lock_folder("talos-stacks", "demo")).iterdir())


def reboots(lab: Lab) -> list[str]:
    return [event["machine"] for event in lab.events("reboot")]


async def node(lab: Lab, name: str) -> dict:
    return await (await api(lab)).nodes.one(name)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((), "name the nodes to reboot, or use --all"),
        (("w1", "--all"), "but not both"),
        (("cp1", "cp11", "--yes"), 'there is no node cp11 in demo (did you mean "cp1"?)'),
        (("--all",), "4 nodes of demo will be rebooted:\n  batches: [cp1] [cp2] [cp3] [w1]\n"),
    ],
)
async def test_nothing_is_rebooted_without_valid_names_and_confirmation(commands, arguments, message) -> None:
    before = reboots(commands.lab)
    code, _, err = await commands.run("reboot", *arguments)
    assert code == 1 and message in err and reboots(commands.lab) == before


async def test_guide_shows_the_batches_of_a_reboot(commands: Commands) -> None:
    _, _, err = await commands.run("reboot", "--all")
    assert_documented("reboot-all", err)


async def test_held_node_is_left_out_and_cannot_be_named(commands: Commands) -> None:
    commands.cluster["nodes"][-1]["hold"] = True
    _, _, err = await commands.run("reboot", "--all")
    assert "3 nodes of demo will be rebooted:\n  batches: [cp1] [cp2] [cp3]\n" in err
    code, _, err = await commands.run("reboot", "w1", "--yes")
    assert code == 1 and "w1 is held" in err


async def test_node_with_an_unfinished_upgrade_is_not_rebooted(commands: Commands) -> None:
    nodes, marker = (await api(commands.lab)).nodes, Marker(Phase.INSTALLED, "boot", "image")
    await nodes.patch("w1", {"metadata": {"annotations": {ANNOTATION: marker.text}}})
    code, _, err = await commands.run("reboot", "w1", "--yes")
    await nodes.patch("w1", {"metadata": {"annotations": {ANNOTATION: None}}})
    assert code == 1 and "w1: a Talos upgrade is unfinished" in err


async def test_update_that_starts_stops_the_reboot_before_the_next_node(commands: Commands) -> None:
    lab, since = commands.lab, len(reboots(commands.lab))
    lab.journal.watch(lambda entry: entry["event"] == "reboot" and lock_stack(commands))
    code, _, err = await commands.run("reboot", "w1", "cp2", "--yes")
    assert "no further node is rebooted" in err and len(lock_files(commands)) == 1
    assert code == 1 and "demo is locked" in err and "talos-stacks reboot w1 --stack demo" in err
    assert reboots(lab)[since:] == ["cp2"] and not (await node(lab, "cp2"))["spec"].get("unschedulable")


@pytest.mark.parametrize(
    "command", [("reboot", "w1"), ("wipe", "w1", "/dev/sdb"), ("reset", "w1")], ids=lambda it: it[0]
)
async def test_command_lists_its_losses_before_it_asks_and_needs_the_lock(commands, monkeypatch, command) -> None:
    add_data_disk(commands.lab.named("w1"))
    monkeypatch.setattr(losses, "pods_to_evict", AsyncMock(return_value=[pod("debug", "w1", owner="")]))
    code, _, err = await commands.run(*command)
    assert code == 1 and re.search(r"w1: pods that no controller recreates: default/debug\n.*nothing was done", err)
    lock_stack(commands)
    code, _, err = await commands.run(*command, "--yes")
    assert code == 1 and "demo is locked" in err


async def test_up_lists_its_losses_before_it_asks(commands: Commands, monkeypatch) -> None:
    monkeypatch.setattr("os.environ", dict(os.environ))
    monkeypatch.setattr(losses, "local_volumes", AsyncMock(return_value=["data"]))
    preview = PulumiPreview((Step("delete", "talos-lifecycle", "Membership", "w1", (), {}, {}),), (), ())
    monkeypatch.setattr("talos_stacks.cli.commands.up.planning.open_stack", lambda *_, **__: StateIndex())
    monkeypatch.setattr("talos_stacks.cli.commands.up.planning.preview_update", lambda *_, **__: preview)
    plan = steps.RolloutPlan({"w1": (steps.Step(steps.StepKind.REMOVAL, drains=True, erases=True),)})
    summary = replace(Preview.of("demo", preview), rollout=plan)
    monkeypatch.setattr("talos_stacks.cli.commands.up.planning.summarize", lambda *_, **__: summary)
    code, out, err = await commands.run("up")
    assert code == 1 and re.search("w1: local volumes.*: data", out) and "confirm with --yes" in err


async def test_lock_of_a_killed_command_is_removed_but_not_that_of_a_killed_update(commands, monkeypatch) -> None:
    monkeypatch.setattr(LockHolder, "is_alive", lambda _: False)
    with hold_stack_lock(PulumiStack(Path("pulumi"), "demo", commands.folder), ""):
        lock_stack(commands)
        _, _, err = await commands.run("reboot", "w1", "--yes")
        assert [file.name for file in lock_files(commands)] == ["lock.json"] and "talos-stacks recover" in err


@pytest.mark.parametrize("is_alias", [False, True])
async def test_recover_removes_our_cordon(commands: Commands, monkeypatch, capsys, is_alias) -> None:
    monkeypatch.setattr("os.environ", dict(os.environ))
    monkeypatch.setattr("talos_stacks.pulumi_cli.recover.recover", lambda *_: [])
    monkeypatch.setattr(PulumiStack, "deployment", lambda _: {})
    monkeypatch.setattr(DeployedCluster, "of", lambda _: SimpleNamespace(is_bootstrapped=True))
    cordon = {"metadata": {"annotations": {CORDON: "true"}}, "spec": {"unschedulable": True}}
    await (await api(commands.lab)).nodes.patch("w1", cordon)
    if is_alias:
        commands.write_stack_file()
        monkeypatch.chdir(commands.folder)
        code, (out, err) = await asyncio.to_thread(run_pulumi, ["recover", "--stack", "demo"]), capsys.readouterr()
    else:
        code, out, err = await commands.run("recover")
    assert code == 0 and "w1: removed the cordon" in out, err
    assert not (await node(commands.lab, "w1"))["spec"].get("unschedulable")


async def start_soak(commands: Commands, monkeypatch: pytest.MonkeyPatch) -> asyncio.Task:
    """Reboot the worker, and return the command once its soak has polled."""
    polls, find_problem = [], soak.Soak._find_problem

    async def counted(*arguments):
        polls.append(await find_problem(*arguments))
        return polls[-1]

    monkeypatch.setattr(soak.Soak, "_find_problem", counted)
    commands.cluster["rollout"]["soak"] = 120
    reboot = asyncio.create_task(commands.run("reboot", "w1", "--yes"))
    await until(lambda: polls or reboot.done(), "the soak")
    return reboot


async def test_health_check_that_turns_unhealthy_fails_the_soak(commands: Commands, monkeypatch) -> None:
    check = {"apiVersion": "v1", "kind": "Node", "name": "cp1", "expr": "!('broken' in metadata.labels)", "holdFor": 0}
    commands.cluster["rollout"]["healthChecks"] = [check]
    reboot, nodes = await start_soak(commands, monkeypatch), (await api(commands.lab)).nodes
    await nodes.patch("cp1", {"metadata": {"labels": {"broken": "true"}}})
    code, _, err = await reboot
    await nodes.patch("cp1", {"metadata": {"labels": {"broken": None}}})
    assert code == 1 and re.search("failed its soak .*Node cp1", err), err


async def test_crash_fails_the_soak_and_the_next_rollout_repeats_it(commands: Commands, monkeypatch) -> None:
    lab, reboot = commands.lab, await start_soak(commands, monkeypatch)
    assert not (await node(lab, "w1"))["spec"].get("unschedulable") and len(lock_files(commands)) == 1
    await lab.named("w1").power_off()
    await lab.named("w1").power_on()
    code, _, err = await reboot
    assert code == 1 and "failed its soak" in err and SOAK in (await node(lab, "w1"))["metadata"]["annotations"]

    commands.cluster["rollout"]["soak"] = 1
    code, out, err = await commands.run("reboot", "w1", "--yes")
    assert (code, out) == (0, "rebooted 1 node\n") and "passed its soak" in err and not lock_files(commands)
    assert SOAK not in (await node(lab, "w1"))["metadata"]["annotations"]
