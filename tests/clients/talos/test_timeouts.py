"""A timeout reports how far the call got: no connection, no response, or no response from etcd."""

import asyncio
import socket

import pytest
from grpclib import GRPCError, Status
from grpclib.metadata import decode_timeout, encode_timeout

from talos_stacks.clients.talos import Client, Code, TalosError
from tests.clients.talos import machines
from tests.clients.talos.machines import client


def hang(*calls):
    return lambda call: asyncio.Event().wait() if call in calls else None


async def failure(call):
    with pytest.raises(TalosError) as caught:
        await call
    return caught.value


async def test_powered_off_machine_is_reported_as_unreachable(monkeypatch):
    monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", lambda *_: asyncio.Event().wait())
    async with Client("127.7.0.1", None, timeout=0.05) as machine:
        error = await failure(machine.version())
    assert (error.code, error.message) == (Code.DEADLINE_EXCEEDED, "no connection to 127.7.0.1:50000 within 0.05 s")
    assert "powered on" in error.hint and "accepts" not in error.hint


async def test_hanging_machine_is_reported_as_accepting_connections():
    with socket.create_server(("127.7.0.1", 0)) as listener:
        async with Client("127.7.0.1", None, port=listener.getsockname()[1], timeout=1) as machine:
            error = await failure(machine.version())
    assert error.message.startswith("no response from") and "accepts connections but does not respond" in error.hint


@pytest.mark.parametrize(
    ("call", "hint"), [(Client.version, "stopped responding"), (Client.etcd_status, "while etcd is not running")]
)
async def test_timeout_on_open_connection_does_not_suggest_reboot(call, hint):
    async with machines.cluster(1) as cluster, client(cluster, timeout=60) as machine:
        await machine.version()
        cluster.machines[0].before, machine._timeout = hang("Version", "EtcdStatus"), 0.05
        error = await failure(call(machine))
    assert hint in error.hint and "reboot" not in error.hint


@pytest.mark.parametrize(
    "call",
    [Client.etcd_status, Client.etcd_alarms, Client.forfeit_leadership, lambda own: own.etcd_members(local=True)],
)
async def test_call_to_stopped_etcd_fails_before_the_deadline(call, monkeypatch):
    monkeypatch.setattr("talos_stacks.core.concurrency._LATE", 0)
    async with machines.cluster(1) as cluster, client(cluster, timeout=600) as machine:
        cluster.machines[0].services["etcd"] = ("Preparing", False)
        cluster.machines[0].before = hang("EtcdStatus", "EtcdAlarmList", "EtcdForfeitLeadership", "EtcdMemberList")
        error = await failure(call(machine))
    assert error.code is Code.FAILED_PRECONDITION and error.message.startswith("etcd is Preparing")


async def test_late_etcd_response_arrives_without_service_list_permission(monkeypatch):
    monkeypatch.setattr("talos_stacks.core.concurrency._LATE", 0)
    denied = asyncio.Event()

    def before(call):
        if call == "ServiceList":
            denied.set()
            raise GRPCError(Status.PERMISSION_DENIED, "not authorized")
        return denied.wait()

    async with machines.cluster(1) as cluster, client(cluster, timeout=60) as machine:
        cluster.machines[0].before = before
        assert (await machine.etcd_status()).member_id == 0xA1


async def test_talos_gets_a_later_deadline_than_the_client_keeps(monkeypatch):
    """With equal deadlines, Talos resets the stream first, and a timeout reads as a closed connection."""
    sent = []
    monkeypatch.setattr(
        "grpclib.client.encode_timeout", lambda seconds: sent.append(encode_timeout(seconds)) or sent[-1]
    )
    async with machines.cluster(1) as cluster, client(cluster, timeout=60) as machine:
        await machine.version()
    assert decode_timeout(sent[-1]) > 60
