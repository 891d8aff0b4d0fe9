"""Advice that restores etcd or rejoins a member is followed as it is printed, on simulated machines with real etcd."""

import asyncio
from contextlib import suppress

import pytest

from talos_stacks.cli.commands.recover.rebuild import read_secrets
from talos_stacks.core.errors import CliError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.topology import load
from tests.advice.following import follow, option_in, own_command
from tests.cli.machines import IDENTITY, Commands, fail, is_healthy, is_leaderless, member, raise_alarm, succeed
from tests.simulator.machine.lab import bring_up, etcd, running, until

pytestmark = pytest.mark.exhaustive


@pytest.fixture
async def commands(tmp_path, monkeypatch):
    """A project for a lab that has no machines yet."""
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    monkeypatch.setattr("talos_stacks.lifecycle.snapshots.restore.LEADERLESS_SECONDS", 0.0)
    async for lab in running(tmp_path, etcd()):
        yield Commands(lab, tmp_path / "checkout")


@pytest.fixture
async def three(commands, monkeypatch):
    """Three control plane nodes and a worker, with a key in etcd that must survive."""
    await bring_up(commands.lab)
    await member(commands.lab, "cp1").put("kept", b"yes")
    commands.patch_state(monkeypatch)
    return commands


@pytest.fixture
async def single(commands, monkeypatch):
    """One node, with a key in etcd that must survive."""
    lab = commands.lab
    machine = await lab.in_maintenance("cp1", 11)
    await lab.apply(machine, lab.configuration("cp1", vip=True))
    await lab.bootstrap(machine)
    await until(lambda: lab.events("kubelet-joined"), "the Node")
    await member(lab, "cp1").put("kept", b"yes")
    del commands.cluster["nodes"][1:]
    commands.patch_state(monkeypatch)
    return commands


async def take_snapshot(commands):
    path = commands.folder / "snapshot.db.age"
    return path, await succeed(commands, "etcd", "snapshot", "--out", str(path))


def erased(lab):
    return sorted(entry["machine"] for entry in lab.events("reset"))


async def test_lost_quorum_is_restored_on_the_survivor(three):
    lab = three.lab
    snapshot, _ = await take_snapshot(three)
    for name in ("cp2", "cp3"):
        await lab.named(name).power_off()
    await until(lambda: is_leaderless(lab, "cp1"), "cp1 has no leader")
    three.cluster["rollout"]["timeout"] = 20
    lost = option_in(await fail(three, "etcd", "restore", str(snapshot), "--yes"), "pass")
    three.cluster["rollout"]["timeout"] = 120
    finding = (await three.json("etcd", "status", code=2))["findings"][0]
    command = own_command(finding, "etcd restore", SNAPSHOT=snapshot)
    assert command[3:7] == [lost, "cp2", lost, "cp3"]
    assert "all of /var (the EPHEMERAL partition) is erased on cp1" in await fail(three, *command)
    await succeed(three, *command, "--yes")
    assert await member(lab, "cp1").get("kept") == b"yes" and erased(lab) == ["cp1"]
    await member(lab, "cp1").put("writable", b"again")


async def test_member_that_was_removed_from_etcd_rejoins(three):
    lab = three.lab

    async def remove_member():
        with suppress(EtcdError):  # etcd removes no member in the first seconds of its peers' connections
            return await member(lab, "cp1").call("/v3/cluster/member/remove", {"ID": str(lab.named("cp3").member)})

    await until(remove_member, "the removal of cp3")
    three.cluster["rollout"]["timeout"] = 15
    error = await fail(three, "reboot", "cp1", "--yes")
    assert "erases all of /var" in " ".join(error.split())
    three.cluster["rollout"]["timeout"] = 120
    await succeed(three, *own_command(error, "etcd rejoin"), "--yes")
    await until(lambda: is_healthy(lab, "cp3"), "cp3 is healthy")
    assert await member(lab, "cp3").get("kept") == b"yes" and erased(lab) == ["cp3"]
    await succeed(three, "reboot", "cp1", "--yes")


async def test_running_node_is_not_declared_lost_and_a_restored_node_is_deleted(three, tmp_path):
    lab = three.lab
    gone = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "w0"}, "status": {}}
    await lab.named("cp1").session.kubeapi.nodes.put("w0", gone)
    snapshot, _ = await take_snapshot(three)
    restore = ("etcd", "restore", str(snapshot), "--discard-current", "--yes")
    assert "cp3 still responds; remove it from --lost" in await fail(three, *restore, "--lost=cp3")
    output = " ".join((await succeed(three, *restore)).split())
    assert await member(lab, "cp3").get("kept") == b"yes"
    await follow(lab, output.partition("if its machine is gone")[2], tmp_path)
    nodes = lab.named("cp1").session.kubeapi.nodes
    assert [name for name in ("cp1", "cp2", "cp3", "w0", "w1") if not await nodes.one(name)] == ["w0"]


async def test_only_member_is_restored_instead_of_rejoined(single):
    snapshot, _ = await take_snapshot(single)
    await raise_alarm(single.lab, "CORRUPT", "cp1")
    error = await fail(single, "etcd", "rejoin", "cp1", "--yes")
    await succeed(single, *own_command(error, "etcd restore", SNAPSHOT=snapshot), "--yes")
    restored = member(single.lab, "cp1")
    assert await restored.get("kept") == b"yes" and not await restored.alarms()


async def test_cluster_without_state_and_etcd_is_restored_with_another_key(single, monkeypatch):
    lab, machine, identity = single.lab, single.lab.named("cp1"), single.folder / "identity"
    identity.write_text(IDENTITY)
    single.config["snapshotIdentity"] = settings.new_identity()
    snapshot, _ = await take_snapshot(single)
    key_options = ("--identity", str(identity))
    await machine.power_off()
    machine.wipe_etcd()
    await machine.power_on()
    await until(lambda: lab.is_reachable(machine), "cp1 responds")
    monkeypatch.setattr("talos_stacks.engine.stack_state.read_if_available", lambda _: None)
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", pytest.fail)
    rebuild = (read_secrets, load(single.cluster), Roster({}), lab.credentials())
    with pytest.raises(CliError, match="no control plane has etcd") as error:
        await asyncio.to_thread(*rebuild)
    talosconfig = await single.write_talosconfig("os:admin")
    command = own_command(str(error.value), "etcd restore", SNAPSHOT=snapshot, FILE=talosconfig)
    await succeed(single, *command, *key_options, "--yes")
    assert await member(lab, "cp1").get("kept") == b"yes"
    assert (await asyncio.to_thread(*rebuild)).cluster_id == lab.secrets.cluster_id
