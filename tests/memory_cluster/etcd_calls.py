"""The etcd calls of the Talos API. Talos holds a call while the member does not run, and some without a leader."""

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdMembershipStatusSpec
from tests.lifecycle.snapshots.files import snapshot
from tests.memory_cluster.calls import hang
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.etcd import NO_LEADER, NOT_FOR_LEARNER
from tests.memory_cluster.etcd_spec import membership_statuses

_NO_SNAPSHOT = "error verifying snapshot: stat /var/lib/etcd.snapshot: no such file or directory"


async def _running_etcd(machine):
    if machine.etcd_state != "Running":
        await hang()
    return machine.cluster.etcd


async def etcd_with_leader(machine):
    etcd = await _running_etcd(machine)
    if not machine.etcd_leader:
        await hang()
    return etcd


async def _status(machine, _):
    etcd = await _running_etcd(machine)
    leader = machine.etcd_leader
    status = {
        "member_id": machine.member.id,
        "leader": leader.id if leader else 0,
        "is_learner": machine.member.is_learner,
        "errors": etcd.status_errors if leader else [NO_LEADER, *etcd.status_errors],
    }
    return {"member_status": status}


async def _members(machine, request):
    etcd = await _running_etcd(machine)
    if machine.member.is_learner and request.query_local:
        raise RpcError(Code.UNKNOWN, NOT_FOR_LEARNER)
    if not machine.etcd_leader:
        raise RpcError(Code.UNKNOWN, NO_LEADER)
    members = [
        {
            "id": member.id,
            "hostname": member.name,
            "is_learner": member.is_learner,
            "peer_urls": [f"https://{member.address}:2380"],
            "client_urls": [f"https://{member.address}:2379"],
        }
        for member in etcd.members
    ]
    return {"members": members}


async def _alarms(machine, _):
    etcd = await etcd_with_leader(machine)
    if machine.member.is_learner:
        raise RpcError(Code.UNKNOWN, f"failed to list etcd alarms: {NOT_FOR_LEARNER}")
    return {"member_alarms": [{"member_id": member, "alarm": kind} for member, kind in etcd.alarms]}


async def _snapshot(machine, _):
    return [{"bytes": (await _running_etcd(machine)).snapshot or snapshot(1)}]


async def _disarm(machine, _):
    (await etcd_with_leader(machine)).alarms.clear()


async def _defragment(machine, _):
    await _running_etcd(machine)


async def _forfeit(machine, _):
    (await etcd_with_leader(machine)).forfeit(machine.member)


async def _remove(machine, request):
    etcd = await _running_etcd(machine)
    if not machine.etcd_leader:
        raise RpcError(
            Code.UNKNOWN, f"failed to remove member: failed to remove member {request.member_id}: {NO_LEADER}"
        )
    etcd.remove(request.member_id)
    etcd.join_waiting_machines()


def _recover(machine, chunks):
    machine.uploaded_snapshot = b"".join(chunk.bytes for chunk in chunks)


def _bootstrap(machine, request):
    etcd = machine.cluster.etcd
    if machine.manages_etcd and membership_statuses(machine)["etcd"].phase == EtcdMembershipStatusSpec.PREPARING:
        raise RpcError(Code.FAILED_PRECONDITION, "etcd is not ready yet")
    if machine.member or machine.interrupted_learner:
        raise RpcError(Code.ALREADY_EXISTS, "etcd data directory is not empty")
    if etcd.leader:
        machine.cluster.fail_test(f"{machine.name} has bootstrapped a second etcd")
    if request.recover_etcd and machine.uploaded_snapshot is None:
        if machine.manages_etcd:
            machine.recovery_error = f"failed to recover etcd from the snapshot: {_NO_SNAPSHOT}"
        else:
            machine.services["etcd"] = ("Failed", None, f"Failed to run pre stage: {_NO_SNAPSHOT}")
        return

    def start():
        etcd.snapshot = machine.uploaded_snapshot if request.recover_etcd else b""
        etcd.members = []
        machine.join_etcd()
        etcd.join_waiting_machines()

    if machine.recovery_seconds:
        machine.cluster.clock.later(machine.recovery_seconds, start)
    else:
        start()


QUERIES = {"EtcdAlarmList": _alarms, "EtcdMemberList": _members, "EtcdSnapshot": _snapshot, "EtcdStatus": _status}
CHANGES = {
    "Bootstrap": _bootstrap,
    "EtcdAlarmDisarm": _disarm,
    "EtcdDefragment": _defragment,
    "EtcdForfeitLeadership": _forfeit,
    "EtcdRecover": _recover,
    "EtcdRemoveMemberByID": _remove,
}
