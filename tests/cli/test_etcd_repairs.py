"""The repairs of Talos's etcd guides with real etcd, while Kubernetes rejects writes or is down."""

from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.simulator.machine.etcd_client import EtcdError, to_base64
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from talos_stacks.simulator.machine.services import status
from tests.cli.machines import IDENTITY, Commands, fail, is_healthy, member, raise_alarm, succeed
from tests.docs.outputs import assert_documented
from tests.simulator.machine.lab import until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
CONTROL_PLANES = ("cp1", "cp2", "cp3")


@pytest.fixture
def commands(cluster, tmp_path, monkeypatch):
    runner = Commands(cluster, tmp_path / "checkout")
    runner.patch_state(monkeypatch)
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: f"file://{tmp_path}")
    return runner


async def plaintext(path: Path) -> bytes:
    with path.open("rb") as file:
        snapshot = SnapshotFile(file, IDENTITY)
        snapshot.check()
        return b"".join([chunk async for chunk in snapshot.chunks()])


async def test_full_database_is_defragmented_although_a_member_is_dead(commands):
    lab = commands.lab
    await raise_alarm(lab, "NOSPACE", "cp1")
    assert_documented("etcd-full", (await commands.run("etcd", "status"))[1])
    leader = int((await member(lab, "cp1").status())["leader"])
    dead = next(machine for machine in map(lab.named, ("cp2", "cp3")) if machine.member != leader)
    await dead.power_off()
    output = await succeed(commands, "etcd", "defragment", "--disarm")
    assert "skipped, because its member is not up" in output and len(lab.events("etcd-defragmented")) == 2
    await member(lab, "cp1").put("writable", b"again")
    await dead.power_on()
    await until(lambda: is_healthy(lab, dead.name), "the member is back")


async def test_retiring_node_is_defragmented_while_it_is_a_member(commands):
    nodes, lab = commands.cluster["nodes"], commands.lab
    nodes[2]["retire"] = True
    commands.cluster["rollout"]["acceptQuorumLoss"] = True
    await raise_alarm(lab, "NOSPACE", "cp3")
    talosconfig = await commands.write_talosconfig("os:operator")
    output = await succeed(commands, "etcd", "defragment", "--disarm", "--talosconfig", str(talosconfig))
    assert all(f"\n{name}: " in f"\n{output}" for name in CONTROL_PLANES), output
    await member(lab, "cp3").put("writable", b"again")


async def test_truncated_copy_of_a_database_is_not_stored(commands, monkeypatch):
    async def first_pages(client, path):
        yield (await client.read(path))[:8192]

    await succeed(commands, "etcd", "snapshot", "--copy-from", "cp1", "--out", str(commands.folder / "whole"))
    monkeypatch.setattr(Client, "download", first_pages)
    assert "truncated after 8192 bytes" in await fail(commands, "etcd", "snapshot", "--copy-from", "cp1")
    assert not list((commands.folder / "backups").iterdir())


@pytest.mark.parametrize("command", ["reset", "etcd rejoin"])
async def test_member_is_not_erased_if_the_snapshot_cannot_be_stored(commands, command):
    commands.cluster["backup"]["to"] = "Pulumi.yaml/snapshots"
    assert "Pulumi.yaml/snapshots" in await fail(commands, *command.split(), "cp2", "--yes")
    assert not commands.lab.events("node-cordoned") and not commands.lab.events("reset")


async def test_restore_asks_again_if_the_current_data_cannot_be_saved(commands, monkeypatch, default_snapshots):
    snapshot = str(commands.folder / "old.db.age")
    await succeed(commands, "etcd", "snapshot", "--out", snapshot)
    commands.cluster["backup"]["to"] = "Pulumi.yaml/snapshots"
    (commands.folder / "backups").touch()
    confirm = Mock(side_effect=[None, CliError("declined")])
    monkeypatch.setattr("talos_stacks.cli.commands.etcd.restore.confirm", confirm)
    assert "declined" in await fail(commands, "etcd", "restore", snapshot, "--discard-current")
    assert "could not be saved" in confirm.call_args.args[1] and not commands.lab.events("reset")


async def test_rejoin_repairs_the_corrupt_member_and_no_other(commands):
    lab, old = commands.lab, commands.lab.named("cp2").member
    await member(lab, "cp1").put("kept", b"yes")
    await raise_alarm(lab, "CORRUPT", "cp2")
    assert_documented("etcd-corrupt-member", (await commands.run("etcd", "status"))[1])
    assert "runs no etcd" in await fail(commands, "etcd", "rejoin", "w1", "--yes")
    assert "run `talos-stacks etcd rejoin cp2`" in await fail(commands, "etcd", "rejoin", "cp3", "--yes")
    assert "repairs nothing" in await fail(commands, "etcd", "disarm")
    output = await succeed(commands, "etcd", "rejoin", "cp2", "--yes")
    assert "cleared the CORRUPT alarm" in output and "etcd snapshot from cp2" not in output
    assert_documented("etcd-rejoin", output)
    assert lab.named("cp2").member != old and await member(lab, "cp2").get("kept") == b"yes"
    for event in ("node-cordoned", "reset", "node-uncordoned"):
        assert [entry["machine"] for entry in lab.events(event)] == ["cp2"], event
    assert lab.events("violation") == []


@pytest.mark.exhaustive
async def test_member_without_data_rejoins_while_kubernetes_is_down(commands, monkeypatch):
    lab, machine = commands.lab, commands.lab.named("cp3")
    monkeypatch.setattr(KubeApi, "ready", AsyncMock(return_value=False))
    monkeypatch.setattr(status, "_unready_pods", lambda _: ["kube-system/kube-apiserver"])
    await machine.power_off()
    machine.wipe_etcd()
    await machine.power_on()
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.outcome._LAST_LOOK_SECONDS", 1)
    output = await fail(commands, "etcd", "rejoin", "cp3", "--yes")
    assert "no API server is ready" in output and "cannot check the nodes for unfinished work" in output
    assert [entry.is_learner for entry in await member(lab, "cp3").members()] == [False] * 3


async def test_restore_goes_back_in_time_and_saves_the_current_data(commands, default_snapshots):
    """The snapshot has an alarm, lacks a worker's Node and has a removed one, and `backup.to` cannot be written."""
    lab, snapshot = commands.lab, str(commands.folder / "old.db.age")
    nodes = lab.named("cp1").session.kubeapi.nodes
    await nodes.delete("w1")
    await nodes.put("w0", {"metadata": {"name": "w0"}, "status": {}})
    await raise_alarm(lab, "NOSPACE", "cp1")
    await succeed(commands, "etcd", "snapshot", "--out", snapshot)
    await succeed(commands, "etcd", "disarm")
    await member(lab, "cp1").put("late", b"written after the snapshot")
    commands.cluster["backup"]["to"] = "Pulumi.yaml/snapshots"
    seen = (await member(lab, "cp1").header())["revision"]
    restore = ("etcd", "restore", snapshot, "--discard-current")
    assert "WARNING: etcd has a leader" in await fail(commands, *restore)
    for name in ("cp2", "cp3"):
        lab.faults.set(name, "refuse")
    error = await fail(commands, *restore, "--yes", "--lost=cp2", "--lost=cp3")
    for name in ("cp2", "cp3"):
        lab.faults.clear(name)
    assert "etcd has its leader through a node in --lost" in error
    output = await succeed(commands, *restore, "--yes")
    assert "cleared the NOSPACE alarm" in output and "has a Node again" in output
    assert output.count("kubectl delete node") == 1 and "kubectl delete node w0" in output
    assert await lab.named("cp1").session.kubeapi.nodes.one("w1")
    assert [await member(lab, name).get("late") for name in CONTROL_PLANES] == [None] * 3
    for name in CONTROL_PLANES:  # A client that resumes at a discarded revision must list again.
        with pytest.raises(EtcdError, match="has been compacted"):
            await member(lab, name).call("/v3/kv/range", {"key": to_base64("late"), "revision": int(seen) + 10**6})
    await member(lab, "cp1").put("writable", b"again")
    (saved,) = (commands.folder / "backups").rglob("demo-before-restore-*")
    assert b"written after the snapshot" in await plaintext(saved)


@pytest.mark.exhaustive
async def test_corrupt_cluster_is_restored_from_a_copied_database(commands):
    lab, copy = commands.lab, str(commands.folder / "copy.db.age")
    await member(lab, "cp1").put("copied", b"yes")
    await raise_alarm(lab, "CORRUPT")
    advice = "etcd has a CORRUPT alarm: its data is damaged; run `talos-stacks etcd restore SNAPSHOT`"
    assert (await commands.json("etcd", "status", code=2))["findings"] == [advice]
    assert advice in await fail(commands, "etcd", "rejoin", "cp2", "--yes")
    await succeed(commands, "etcd", "snapshot", "--copy-from", "cp2", "--out", copy)
    await succeed(commands, "etcd", "restore", copy, "--yes")
    assert await member(lab, "cp3").get("copied") == b"yes" and not await member(lab, "cp3").alarms()


@pytest.mark.exhaustive
async def test_control_planes_pass_the_rollout_gates_during_an_alarm(commands, monkeypatch):
    """A higher quota needs these reboots, while no Node, Lease or mirror pod can be written."""
    since = len(commands.lab.events("boot"))
    monkeypatch.setattr("talos_stacks.lifecycle.node.lease_gate.renewal_timeout", lambda _: 2.0)
    await raise_alarm(commands.lab, "NOSPACE", "cp1")
    await succeed(commands, "reboot", *CONTROL_PLANES, "--yes")
    await succeed(commands, "etcd", "disarm")
    assert sorted(entry["machine"] for entry in commands.lab.events("boot")[since:]) == [*CONTROL_PLANES]


@pytest.mark.exhaustive
async def test_corrupt_member_can_be_removed(commands):
    await raise_alarm(commands.lab, "CORRUPT", "cp3")
    await succeed(commands, "reset", "cp3", "--yes")
    assert len(await member(commands.lab, "cp1").members()) == 2 and not await member(commands.lab, "cp1").alarms()


@pytest.mark.exhaustive
async def test_lab_takes_a_snapshot_of_a_large_database(commands):
    etcd, snapshot = member(commands.lab, "cp1"), commands.folder / "large"
    for _ in range(60):
        await etcd.put("filling", bytes(1_000_000))
    await succeed(commands, "etcd", "snapshot", "--out", str(snapshot))
    assert len(await plaintext(snapshot)) > 55_000_000
