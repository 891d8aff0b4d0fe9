"""The etcd calls of the Talos API. Talos holds a call while the member does not run, or needs a leader and has none."""

from talos_stacks.clients.talos import Code
from tests.memory_cluster.calls import hang
from tests.memory_cluster.errors import RpcError


async def _running_etcd(machine):
    if not machine.is_control_plane:
        raise RpcError(Code.UNIMPLEMENTED, "the call is only available on control plane nodes")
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
        "errors": etcd.status_errors,
    }
    return {"member_status": status}


async def _members(machine, _):
    members = [
        {"id": it.id, "hostname": it.name, "is_learner": it.is_learner, "peer_urls": [f"https://{it.address}:2380"]}
        for it in (await etcd_with_leader(machine)).members
    ]
    return {"members": members}


async def _alarms(machine, _):
    etcd = await etcd_with_leader(machine)
    return {"member_alarms": [{"member_id": member, "alarm": kind} for member, kind in etcd.alarms]}


async def _snapshot(machine, _):
    return [{"bytes": (await _running_etcd(machine)).snapshot}]


async def _disarm(machine, _):
    (await etcd_with_leader(machine)).alarms.clear()


async def _defragment(machine, _):
    await _running_etcd(machine)


async def _forfeit(machine, _):
    (await etcd_with_leader(machine)).forfeit(machine.member)


async def _remove(machine, request):
    etcd = await etcd_with_leader(machine)
    etcd.remove(request.member_id)
    etcd.join_waiting_machines()


def _recover(machine, chunks):
    machine.uploaded_snapshot = b"".join(chunk.bytes for chunk in chunks)


def _bootstrap(machine, request):
    etcd = machine.cluster.etcd
    if machine.member:
        raise RpcError(Code.ALREADY_EXISTS, "etcd data directory is not empty")
    if etcd.leader:
        machine.cluster.fail_test(f"{machine.name} has bootstrapped a second etcd")
    etcd.snapshot = machine.uploaded_snapshot if request.recover_etcd else b""
    etcd.members = []
    machine.join_etcd()
    etcd.join_waiting_machines()


QUERIES = {"EtcdAlarmList": _alarms, "EtcdMemberList": _members, "EtcdSnapshot": _snapshot, "EtcdStatus": _status}
CHANGES = {
    "Bootstrap": _bootstrap,
    "EtcdAlarmDisarm": _disarm,
    "EtcdDefragment": _defragment,
    "EtcdForfeitLeadership": _forfeit,
    "EtcdRecover": _recover,
    "EtcdRemoveMemberByID": _remove,
}
