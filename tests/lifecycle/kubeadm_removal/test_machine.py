"""The marker of a kubeadm machine, and which errors end the waits for its server at once."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.openstack import CloudError
from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.kubeadm_removal import machine
from talos_stacks.lifecycle.kubeadm_removal.machine import REMOVAL, Power, ServerNetwork
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.openstack.kubeadm_servers import UnknownServerError
from tests.lifecycle.kubeadm_removal.support import ADDRESS

pytestmark = pytest.mark.usefixtures("virtual_clock")

MACHINE = NodeRef("master-1", ADDRESS)
WAIT_OPTIONS = WaitOptions(timeout=60)


@pytest.fixture(autouse=True)
def open_ports(monkeypatch):
    """The ports of the machine that accept connections. A firewall drops the packets for the others."""
    ports = set()

    async def connect(_, port):
        if port not in ports:
            await asyncio.Event().wait()
        return None, Mock(asyncio.StreamWriter)

    monkeypatch.setattr(asyncio, "open_connection", connect)
    return ports


@pytest.fixture
def server(monkeypatch):
    """What OpenStack does for the machine's server and its ports."""
    server = AsyncMock(**{"running_evidence.return_value": "the server is ACTIVE"})
    monkeypatch.setattr(machine, "OpenStackServer", lambda *_: server)
    monkeypatch.setattr(machine, "ServerPorts", lambda *_: server)
    return server


def power_of(server_id="server"):
    node = Mock(read=AsyncMock(return_value=Mock(ready=True)))
    return Power(Mock(machine=MACHINE, server=server_id, is_control_plane=False), node, WAIT_OPTIONS, Mock())


async def failure_of(wait):
    with pytest.raises(NotReady) as raised:
        await wait
    return raised.value


@pytest.mark.parametrize(("key", "is_unfinished"), [(REMOVAL, True), (CORDON, True), ("other", False)])
def test_either_annotation_marks_an_unfinished_removal(key, is_unfinished):
    assert machine.has_unfinished_removal(Mock(is_foreign=True, annotations={key: ""})) is is_unfinished


def test_marker_has_only_the_settings_that_are_set_in_a_stable_order():
    member = {"protocol_port": 6443, "weight": 0, "name": "old", "monitor_port": None, "address": ADDRESS}
    marker = machine.removal_annotation(Mock(annotations={}), [member])
    assert marker == {REMOVAL: '{"members": [{"name": "old", "protocol_port": 6443, "weight": 0}]}'}


@pytest.mark.parametrize(("port", "name"), [(2379, "etcd"), (6443, "the API server"), (10250, "the kubelet")])
async def test_each_open_port_counts_and_filtered_ones_cost_two_seconds(open_ports, virtual_clock, port, name):
    open_ports.add(port)
    assert await machine.listening_services(ADDRESS) == [name]
    assert virtual_clock.now == 2


@pytest.mark.parametrize("status", [401, 503])
@pytest.mark.parametrize(
    ("call", "wait", "condition", "hint"),
    [
        ("running_evidence", lambda: power_of().wait_for_cloud(), "OpenStack to respond", "platform.authUrl"),
        ("stop", lambda: power_of().power_off(), "the server to stop", "openstack server show server"),
        (
            "release_port",
            lambda: ServerNetwork(Mock(), MACHINE, "server", WAIT_OPTIONS).free_address(),
            "the machine's address to be free",
            "credentials",
        ),
    ],
)
async def test_failed_request_is_repeated_unless_openstack_has_denied_it(server, call, wait, condition, hint, status):
    request = getattr(server, call)
    request.side_effect = CloudError("failed", status)
    error = await failure_of(wait())
    assert (request.await_count == 1) is (status == 401)
    assert error.waiting_for == condition and hint in error.hint


@pytest.mark.parametrize("is_listening", [False, True])
async def test_unknown_server_is_wrong_at_once_only_if_a_port_is_open(server, open_ports, is_listening):
    server.running_evidence.side_effect = UnknownServerError("no such server")
    open_ports.update([10250] if is_listening else [])
    error = await failure_of(power_of().wait_for_cloud())
    assert (error.waited < 5) is is_listening
    assert error.waiting_for == "its server"


async def test_operator_is_asked_to_power_off_a_machine_without_a_server_id(server):
    error = await failure_of(power_of("").power_off())
    assert error.waiting_for == "the machine to be powered off" and "sudo poweroff" in error.hint
    assert server.mock_calls == []
