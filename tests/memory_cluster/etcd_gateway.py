"""The JSON gateway of a kubeadm control plane's etcd. Its calls have the names of the Talos calls that do the same."""

import base64
from functools import partial

from tests.memory_cluster.calls import Call
from tests.memory_cluster.etcd_calls import CHANGES, etcd_with_leader


def _status(machine, _):
    leader = machine.etcd_leader
    return {
        "header": {"member_id": str(machine.member.id)},
        "leader": str(leader.id if leader else 0),
        "errors": machine.cluster.etcd.status_errors,
    }


async def _members(machine, body):
    etcd = await etcd_with_leader(machine) if body["linearizable"] else machine.cluster.etcd
    members = [
        {"ID": str(it.id), "name": it.name, "isLearner": it.is_learner, "peerURLs": [f"https://{it.address}:2380"]}
        for it in etcd.members
    ]
    return {"members": members}


async def _remove(machine, body):
    (await etcd_with_leader(machine)).remove(int(body["ID"]))


def _snapshot(machine, _):
    return {"result": {"blob": base64.b64encode(machine.cluster.etcd.snapshot).decode()}}


_PATHS = {
    "/v3/cluster/member/list": ("EtcdMemberList", _members),
    "/v3/cluster/member/remove": ("EtcdRemoveMemberByID", _remove),
    "/v3/maintenance/snapshot": ("EtcdSnapshot", _snapshot),
    "/v3/maintenance/status": ("EtcdStatus", _status),
    "/v3/maintenance/transfer-leadership": ("EtcdForfeitLeadership", CHANGES["EtcdForfeitLeadership"]),
}


async def serve(machine, request, body):
    if request.url.path not in _PATHS:
        machine.cluster.fail_test(f"unknown etcd call {request.url.path}")
    name, handler = _PATHS[request.url.path]
    call = Call(name, machine.name, server=machine.name, request=body, is_change=name in CHANGES)
    return await machine.cluster.serve(call, partial(handler, machine, body))
