"""Day-2 etcd operations: leaving and rejoining, alarms, defragmentation and restoring a snapshot."""

from collections.abc import Mapping

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.clients.talos.gen.machine_pb2 import (
    BootstrapRequest,
    EtcdRemoveMemberByIDRequest,
    ReadRequest,
    ResetRequest,
    UpgradeRequest,
)
from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError
from talos_stacks.simulator.machine.services.etcd_member import EtcdProcess
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import CONTROL_PLANES, NEXT, all_healthy, healthy_again, labels, members
from tests.versions import NEXT_TALOS_PATCH

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


async def test_defragment_and_alarms_work_on_control_planes_only(cluster: Lab) -> None:
    machine = cluster.named("cp1")
    assert (await cluster.call(machine, "EtcdDefragment")).messages
    assert not (await cluster.call(machine, "EtcdAlarmList")).messages[0].member_alarms
    assert not (await cluster.call(machine, "EtcdAlarmDisarm")).messages[0].member_alarms
    with pytest.raises(GRPCError, match="only available on control plane nodes") as error:
        await cluster.call(cluster.named("w1"), "EtcdDefragment")
    assert error.value.status is Status.UNIMPLEMENTED


async def test_member_that_left_rejoins_after_reboot(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    machine, remove = cluster.named("cp3"), EtcdClient.remove

    async def respond_after_exit(client: EtcdClient, member: int) -> None:
        await remove(client, member)
        await until(lambda: not machine.session.etcd.alive, "the exit of the removed member")

    monkeypatch.setattr(EtcdClient, "remove", respond_after_exit)
    await cluster.call(machine, "EtcdLeaveCluster")
    assert cluster.events("etcd-left")[-1]["n"] < cluster.events("etcd-down", "cp3")[-1]["n"]
    assert sorted(await members(cluster)) == ["cp1", "cp2"]
    assert machine.session and machine.session.etcd
    assert (machine.session.etcd.state, machine.session.etcd.process.has_data) == ("Finished", False)
    boots = len(cluster.events("boot", "cp3"))
    await cluster.call(machine, "Reboot")
    await healthy_again(cluster, machine, boots)
    await until(lambda: len(cluster.events("etcd-voting", "cp3")) == 2, "the promotion")
    assert sorted(await members(cluster)) == CONTROL_PLANES
    assert cluster.journal.violations() == []


async def test_member_that_lost_its_data_rejoins_with_new_id(cluster: Lab) -> None:
    machine, votes = cluster.named("cp2"), len(cluster.events("etcd-voting", "cp2"))
    before = (await members(cluster))["cp2"].id
    cluster.faults.set("cp2", "etcd-lost")
    boots = len(cluster.events("boot", "cp2"))
    await cluster.call(machine, "Reboot")
    await until(lambda: len(cluster.events("boot", "cp2")) > boots, "the boot")
    cluster.faults.clear("cp2")
    await until(lambda: len(cluster.events("etcd-voting", "cp2")) > votes, "the promotion")
    await healthy_again(cluster, machine, boots)
    assert (await members(cluster))["cp2"].id != before


async def test_learner_that_crashes_before_writing_data_still_joins(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    start, started = EtcdProcess.start, list[str]()

    async def crash_on_first_start(process: EtcdProcess, name: str, address: str, initial: Mapping[str, str]) -> None:
        started.append(name)
        await start(process, name, address, initial if len(started) > 1 else {"no-such-argument": ""})

    machine, votes = cluster.named("cp2"), len(cluster.events("etcd-voting", "cp2"))
    await cluster.call(machine, "EtcdLeaveCluster")
    monkeypatch.setattr(EtcdProcess, "start", crash_on_first_start)
    await cluster.call(machine, "Reboot")
    await until(lambda: len(cluster.events("etcd-voting", "cp2")) > votes, "the promotion")
    assert started == ["cp2", "cp2"] and sorted(await members(cluster)) == CONTROL_PLANES
    assert cluster.journal.violations() == []


async def test_with_one_member_down_only_that_member_is_removable(cluster: Lab) -> None:
    by_name = await members(cluster)
    await cluster.named("cp3").power_off()

    async def remove(name: str) -> None:
        request = EtcdRemoveMemberByIDRequest(member_id=by_name[name].id)
        await cluster.call(cluster.named("cp1"), "EtcdRemoveMemberByID", request)

    await assert_upgrade_rejected(cluster, f"etcd member {by_name['cp3'].id:016x} is not healthy")
    with pytest.raises(GRPCError, match=r"unhealthy cluster|not enough started members"):
        await remove("cp2")
    await remove("cp3")
    assert sorted(await members(cluster)) == ["cp1", "cp2"]
    await assert_upgrade_rejected(cluster, r"etcd member count\(2\) is insufficient to maintain quorum")
    boots = len(cluster.events("boot", "cp3"))
    votes = len(cluster.events("etcd-voting", "cp3"))
    cluster.faults.set("cp3", "etcd-lost")
    await cluster.named("cp3").power_on()
    await until(lambda: len(cluster.events("boot", "cp3")) > boots, "the boot")
    cluster.faults.clear("cp3")
    await until(lambda: len(cluster.events("etcd-voting", "cp3")) > votes, "cp3 votes again")
    await healthy_again(cluster, cluster.named("cp3"), boots)


async def assert_upgrade_rejected(cluster: Lab, reason: str) -> None:
    """Assert that the legacy upgrade is rejected twice for the same reason, which shows that it releases its lock."""
    for _ in range(2):
        with pytest.raises(GRPCError, match=f"error validating etcd for upgrade: {reason}"):
            await cluster.call(cluster.named("cp1"), "MachineService/Upgrade", UpgradeRequest(image=NEXT))
    assert cluster.events("installed", "cp1")[-1]["beside"] == ""


async def test_upgrade_lock_blocks_upgrade_unless_preserve_is_set(cluster: Lab) -> None:
    await until(lambda: all_healthy(cluster), "all members are healthy")
    machine, other = cluster.named("cp2"), cluster.named("cp1").session
    assert other and other.etcd
    lease = str((await other.etcd.local().call("/v3/lease/grant", {"TTL": "600"}))["ID"])
    await other.etcd.local().claim("talos:v1:upgrade", "another machine", lease)
    request = UpgradeRequest(image=NEXT)
    with pytest.raises(GRPCError, match="failed to acquire upgrade mutex"):
        await cluster.call(machine, "MachineService/Upgrade", request)
    request.preserve = True  # since 1.12, this skips the etcd checks
    boots = len(cluster.events("boot", "cp2"))
    await cluster.call(machine, "MachineService/Upgrade", request)
    await healthy_again(cluster, machine, boots)
    assert machine.version == NEXT_TALOS_PATCH
    await other.etcd.local().call("/v3/lease/revoke", {"ID": lease})


async def test_cluster_without_quorum_is_restored_from_snapshot(cluster: Lab) -> None:
    first = cluster.named("cp1")
    assert first.session and first.session.etcd
    await first.session.etcd.local().put("canary", b"sings")
    chunks = await cluster.stream(first, "EtcdSnapshot")
    assert {len(chunk.bytes) for chunk in chunks[:-1]} == {1024}
    data = b"".join(chunk.bytes for chunk in chunks)
    copy = await cluster.stream(first, "Read", ReadRequest(path="/var/lib/etcd/member/snap/db"))
    assert copy[0].bytes[16:20] == data[16:20]
    for name in ("cp2", "cp3"):
        cluster.faults.set(name, "etcd-lost")
        await cluster.named(name).power_off()
    await until(lambda: leaderless(cluster, "cp1"), "cp1 has no leader")
    for local in (True, False):
        with pytest.raises(GRPCError) as error:
            await members(cluster, query_local=local)
        assert (error.value.status, error.value.message) == (Status.UNKNOWN, "etcdserver: no leader")
    for name in ("cp2", "cp3"):
        await cluster.named(name).power_on()
    for name in CONTROL_PLANES[::-1]:
        if name == "cp1":
            await cluster.call(first, "Reset", labels("EPHEMERAL"))
        await until(lambda: awaits_bootstrap(cluster, name), f"{name} waits")  # noqa: B023
        cluster.faults.clear(name)
    await until(lambda: cluster.is_reachable(first), "the API of cp1")
    await cluster.call(first, "Bootstrap", BootstrapRequest(recover_etcd=True))
    await until(lambda: cluster.events("etcd-restore-failed"), "the recovery fails without a snapshot")
    assert "no such file or directory" in cluster.events("etcd-restore-failed")[0]["why"]
    await cluster.call(first, "EtcdRecover", Data(bytes=data[:-40] + b"x" * 40))
    await cluster.call(first, "Bootstrap", BootstrapRequest(recover_etcd=True))
    await until(lambda: len(cluster.events("etcd-restore-failed")) == 2, "a damaged snapshot is rejected")
    await cluster.call(first, "EtcdRecover", Data(bytes=data))
    await cluster.call(first, "Bootstrap", BootstrapRequest(recover_etcd=True))
    await until(lambda: cluster.events("etcd-restored"), "the restore")

    async def canary() -> bool:
        try:
            assert first.session and first.session.etcd
            return await first.session.etcd.local().get("canary") == b"sings"
        except EtcdError:
            return False

    await until(canary, "the canary")
    assert not first.snapshot.exists()

    async def joined() -> bool:
        try:
            by_name = await members(cluster)
        except GRPCError:
            return False
        return sorted(by_name) == CONTROL_PLANES and not any(member.is_learner for member in by_name.values())

    await until(joined, "the others join by themselves")


async def test_graceful_reset_of_last_member_fails_and_reboots(cluster: Lab) -> None:
    for name in ("cp3", "cp2"):
        await until(lambda: all_healthy(cluster), "all members are healthy")
        boots = len(cluster.events("boot", name))
        await cluster.call(cluster.named(name), "Reset", ResetRequest(graceful=True, reboot=False))
        await until(lambda: cluster.named(name).describe()["stage"] == "off", f"{name} is off")  # noqa: B023
        assert boots == len(cluster.events("boot", name)) and not cluster.named(name).disk.installed
    machine, boots = cluster.named("cp1"), len(cluster.events("boot", "cp1"))
    await cluster.call(machine, "Reset", ResetRequest(graceful=True, reboot=False))
    await healthy_again(cluster, machine, boots)
    assert machine.disk.configuration and "not enough started members" in cluster.events("fatal", "cp1")[-1]["why"]
    await cluster.call(machine, "Reset", ResetRequest(graceful=False, reboot=True))
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")


def awaits_bootstrap(cluster: Lab, name: str) -> bool:
    session = cluster.named(name).session
    return bool(session and session.etcd and not (session.etcd.not_ready or session.etcd.is_member))


async def leaderless(cluster: Lab, name: str) -> bool:
    return not (await cluster.call(cluster.named(name), "EtcdStatus")).messages[0].member_status.leader
