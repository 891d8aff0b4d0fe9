"""The etcd RPCs of the Talos API, backed by the real etcd.

Status codes and messages come from the recordings in tests/contract and from Talos's v1alpha1_server.go.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import machine_pb2
from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.api.lifecycle import require_control_plane
from talos_stacks.simulator.machine.etcd_client import EtcdError, EtcdUnreachableError, Member
from talos_stacks.simulator.machine.services.etcd import Etcd

_PATH = "/machine.MachineService"
_CHUNK = 1024  # bytes: the default of Talos's pkg/chunker/stream
_RECONNECT = 0.1  # real seconds
_NOT_FOUND = "member not found"


async def _query[T](call: Call, name: str, query: Callable[[Etcd], Awaitable[T]], prefix: str = "") -> T:
    """Run a query as Talos's etcd client does.

    While no endpoint answers, the call hangs until the caller's deadline (recording controlplane-before-bootstrap).
    The errors of that client carry no gRPC status, so each one reaches the caller as UNKNOWN, after ``prefix``.
    """
    require_control_plane(call, name)
    while True:
        try:
            with contextlib.suppress(EtcdUnreachableError):
                if call.session.etcd:
                    return await query(call.session.etcd)
        except EtcdError as error:
            raise GRPCError(Status.UNKNOWN, f"{prefix}{error}") from error
        await asyncio.sleep(_RECONNECT)


async def member_list(call: Call) -> machine_pb2.EtcdMemberListResponse:
    """List the members. ``query_local`` only chooses the endpoint: the read needs a leader either way."""

    async def query(etcd: Etcd) -> tuple[Member, ...]:
        client = etcd.local() if call.request.query_local else etcd.cluster()
        return await client.requiring_leader().members()

    members = await _query(call, "member list", query)
    entries = [
        machine_pb2.EtcdMember(
            id=member.id,
            hostname=member.name,
            peer_urls=member.peer_urls,
            client_urls=member.client_urls,
            is_learner=member.is_learner,
        )
        for member in members
    ]
    message = machine_pb2.EtcdMembers(legacy_members=[member.name for member in members], members=entries)
    return machine_pb2.EtcdMemberListResponse(messages=[message])


async def status(call: Call) -> machine_pb2.EtcdStatusResponse:
    raw = await _query(call, "etcd status", lambda etcd: etcd.local().status(), "failed to query etcd status: ")
    numbers = {
        field: int(raw.get(key, 0))
        for field, key in (
            *(("db_size", "dbSize"), ("db_size_in_use", "dbSizeInUse"), ("leader", "leader")),
            *(("raft_index", "raftIndex"), ("raft_term", "raftTerm"), ("raft_applied_index", "raftAppliedIndex")),
        )
    }
    member = machine_pb2.EtcdMemberStatus(
        protocol_version=str(raw.get("version", "")),
        errors=raw.get("errors", ()),
        is_learner=bool(raw.get("isLearner", False)),
        member_id=int(raw["header"]["member_id"]),
        storage_version=str(raw.get("storageVersion", "")),
        **numbers,
    )
    return machine_pb2.EtcdStatusResponse(messages=[machine_pb2.EtcdStatus(member_status=member)])


async def remove_member(call: Call) -> machine_pb2.EtcdRemoveMemberByIDResponse:
    """Remove a member by ID, or fail with NOT_FOUND."""
    member = call.request.member_id
    prefix = f"failed to remove member {member}: "

    async def remove(etcd: Etcd) -> None:
        try:
            await etcd.remove(member)
        except EtcdError as error:
            if _NOT_FOUND in str(error):
                raise GRPCError(Status.NOT_FOUND, f"{prefix}{error}") from error
            raise

    await _query(call, "etcd remove member", remove, f"failed to remove member: {prefix}")
    return machine_pb2.EtcdRemoveMemberByIDResponse(messages=[machine_pb2.EtcdRemoveMemberByID()])


async def leave_cluster(call: Call) -> machine_pb2.EtcdLeaveClusterResponse:
    await _query(call, "etcd leave", lambda etcd: etcd.leave(), "failed to leave cluster: ")
    return machine_pb2.EtcdLeaveClusterResponse(messages=[machine_pb2.EtcdLeaveCluster()])


async def forfeit_leadership(call: Call) -> machine_pb2.EtcdForfeitLeadershipResponse:
    """Transfer leadership. The response names the new leader, and is empty if this member is not the leader."""
    successor = await _query(call, "etcd forfeit leadership", _forfeit, "failed to forfeit leadership: ")
    return machine_pb2.EtcdForfeitLeadershipResponse(messages=[machine_pb2.EtcdForfeitLeadership(member=successor)])


async def _forfeit(etcd: Etcd) -> str:
    # GetLocalMemberID waits for a resource that exists only while the service is healthy.
    leader = int((await etcd.local().status()).get("leader", 0))
    if not (etcd.healthy and leader):
        raise EtcdUnreachableError("the local member ID is not known")
    members = await etcd.local().members()
    if len(members) == 1:
        raise EtcdError("cannot forfeit leadership, only one member")
    if leader != etcd.member:
        return ""
    others = [member for member in members if member.id != etcd.member]
    successor = min(others, key=lambda member: member.is_learner)
    await etcd.local().move_leader(successor.id)
    return successor.name


async def snapshot(call: Call) -> AsyncIterator[Data]:
    """Stream the database.

    Talos only logs a read error, so the stream ends with OK when etcd dies (controlplane-etcd-killed-during-snapshot).
    """
    data = await _query(call, "etcd snapshot", lambda etcd: etcd.local().snapshot(), "failed reading etcd snapshot: ")
    for start in range(0, len(data), _CHUNK):
        yield Data(bytes=data[start : start + _CHUNK])
        await asyncio.sleep(0)
        if not (call.session.etcd and call.session.etcd.process.alive):
            return


async def recover(call: Call) -> machine_pb2.EtcdRecoverResponse:
    """Store a snapshot for a later bootstrap. The dispatcher has already received all of its chunks."""
    require_control_plane(call, "etcd recover")
    if not call.session.cri:
        raise GRPCError(Status.FAILED_PRECONDITION, "etcd service is not ready for recovery yet")
    call.session.machine.snapshot.write_bytes(b"".join(chunk.bytes for chunk in call.chunks))
    call.session.record(JournalEvent.ETCD_SNAPSHOT_UPLOADED)
    return machine_pb2.EtcdRecoverResponse(messages=[machine_pb2.EtcdRecover()])


async def defragment(call: Call) -> machine_pb2.EtcdDefragmentResponse:
    await _query(call, "etcd defragment", lambda etcd: etcd.local().defragment(), "failed to defragment etcd: ")
    call.session.record(JournalEvent.ETCD_DEFRAGMENTED)
    return machine_pb2.EtcdDefragmentResponse(messages=[machine_pb2.EtcdDefragment()])


async def alarm_list(call: Call) -> machine_pb2.EtcdAlarmListResponse:
    message = machine_pb2.EtcdAlarm(member_alarms=await _alarms(call, disarm=False))
    return machine_pb2.EtcdAlarmListResponse(messages=[message])


async def alarm_disarm(call: Call) -> machine_pb2.EtcdAlarmDisarmResponse:
    message = machine_pb2.EtcdAlarmDisarm(member_alarms=await _alarms(call, disarm=True))
    return machine_pb2.EtcdAlarmDisarmResponse(messages=[message])


async def _alarms(call: Call, *, disarm: bool) -> list[machine_pb2.EtcdMemberAlarm]:
    """Read the alarms. That is a raft proposal, so it hangs without a leader (controlplane-quorum-lost)."""
    name, action = ("etcd alarm disarm", "disarm etcd alarm") if disarm else ("etcd alarm list", "list etcd alarms")
    if releases.minor(call.session.entry.version) < releases.UNIFORM_WORKER_ERRORS:
        name = "etcd alarm list"
    raised = await _query(call, name, lambda etcd: etcd.local().alarms(disarm=disarm), f"failed to {action}: ")
    kinds = machine_pb2.EtcdMemberAlarm.AlarmType
    return [machine_pb2.EtcdMemberAlarm(member_id=member, alarm=kinds.Value(kind)) for member, kind in raised]


HANDLERS: Mapping[str, RpcHandler] = {
    f"{_PATH}/EtcdMemberList": member_list,
    f"{_PATH}/EtcdStatus": status,
    f"{_PATH}/EtcdRemoveMemberByID": remove_member,
    f"{_PATH}/EtcdLeaveCluster": leave_cluster,
    f"{_PATH}/EtcdForfeitLeadership": forfeit_leadership,
    f"{_PATH}/EtcdSnapshot": snapshot,
    f"{_PATH}/EtcdRecover": recover,
    f"{_PATH}/EtcdDefragment": defragment,
    f"{_PATH}/EtcdAlarmList": alarm_list,
    f"{_PATH}/EtcdAlarmDisarm": alarm_disarm,
}
