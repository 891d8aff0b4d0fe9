"""Stopping kubeadm servers on OpenStack, guarding against wrong IDs, and releasing their ports and pool members."""

import asyncio
from unittest.mock import AsyncMock, Mock

import httpx
import pytest

from talos_stacks.clients.openstack import Cloud, CloudError, Session
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import Backoff, WaitOptions
from talos_stacks.lifecycle.kubeadm_removal.machine import Power, ServerNetwork
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.openstack.kubeadm_servers import OpenStackServer
from tests.advice.reading import named_in
from tests.clients.talos.polls import ONE_POLL
from tests.lifecycle.kubeadm_removal.fake_openstack import POOL, SUBNET, cloud, server_resources
from tests.lifecycle.kubeadm_removal.support import ADDRESS, OldMachine

pytestmark = pytest.mark.usefixtures("virtual_clock")

ID, PORT = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (1, 5))


def server_of(config: str, identity: str = ID, address: str = ADDRESS) -> OpenStackServer:
    return OpenStackServer(Session(Cloud.of(config)), identity, address)


def network_of(config: str, server: str = ID, backoff: Backoff | None = None) -> ServerNetwork:
    return ServerNetwork(
        Session(Cloud.of(config)),
        NodeRef("master-1", ADDRESS),
        server,
        WaitOptions(timeout=60, backoff=backoff or Backoff()),
    )


def power_of(config: str, server: str, monkeypatch: pytest.MonkeyPatch, *, is_listening: bool, is_ready: bool) -> Power:
    """Return the power state of a machine whose ports and Node are as given."""
    monkeypatch.setattr(f"{Power.__module__}._is_port_open", AsyncMock(return_value=is_listening))
    node = Mock(read=AsyncMock(return_value=Mock(ready=is_ready)))
    removal = Mock(machine=NodeRef("master-1", ADDRESS), server=server)
    return Power(removal, node, WaitOptions(timeout=60, backoff=ONE_POLL), Session(Cloud.of(config)))


def fail_deletions(status: int):
    return lambda request: status if request.method == "DELETE" else None


def deleted_paths(requests) -> list[str]:
    return [request.path for request in requests if request.method == "DELETE"]


async def test_server_is_stopped_once_and_not_deleted() -> None:
    old = OldMachine()
    async with cloud({ID: old}, old.stop) as (config, requests):
        server = server_of(config)
        assert await server.running_evidence() == "the server is ACTIVE"
        await server.stop()
        assert await server.running_evidence() == ""
        await server.stop()
    changes = [(request.path, request.body) for request in requests if request.method != "GET"][1:]
    assert changes == [(f"/compute/v2.1/servers/{ID}/action", b'{"os-stop":null}')]


async def test_server_that_is_stopping_gets_no_second_request():
    stopped = asyncio.get_running_loop().create_future()
    async with cloud({ID: OldMachine()}, lambda _: stopped) as (config, requests):
        await server_of(config).stop()
        await server_of(config).stop()
        assert await server_of(config).running_evidence()
    assert sum(request.path.endswith("/action") for request in requests) == 1


async def test_server_without_a_port_is_accepted_only_if_it_is_off():
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    things[ID]["uses"] = []
    async with cloud({ID: old}, old.stop, things) as (config, requests):
        with pytest.raises(OperationError, match=ID):
            await server_of(config).stop()
        old.stage = "off"
        assert await server_of(config).running_evidence() == ""
    assert not any(request.path.endswith("/action") for request in requests)


async def test_server_in_error_does_not_count_as_powered_off():
    server = {"status": "ERROR", "addresses": {"private": [{"addr": ADDRESS}]}, "fault": {"message": "libvirtError"}}
    session = Mock(Session, server=AsyncMock(return_value=server))
    assert "libvirtError" in await OpenStackServer(session, ID, ADDRESS).running_evidence()


async def test_server_with_another_address_is_not_stopped() -> None:
    old = OldMachine()
    async with cloud({ID: old}, old.stop) as (config, _):
        with pytest.raises(
            OperationError, match=r"has 10\.0\.0\.11, not 10\.0\.0\.12: it is a different machine and was not"
        ):
            await server_of(config, address="10.0.0.12").stop()
        with pytest.raises(CloudError, match=r"OpenStack has no server 0{32} in the region RegionOne") as unknown:
            await server_of(config, "0" * 32).stop()
    assert old.stage == "running" and unknown.value.is_permanent


@pytest.mark.parametrize(
    ("server", "is_listening", "is_ready", "expected"),
    [
        ("unknown", True, True, "no server unknown .*, but etcd accepts connections; correct `server`"),
        ("unknown", False, True, "no server unknown .*, but Kubernetes reports its Node as ready"),
        ("stopped", True, True, r"server stopped has 10\.0\.0\.99, not 10\.0\.0\.11, but etcd accepts"),
    ],
)
async def test_unknown_server_does_not_count_as_powered_off(
    monkeypatch: pytest.MonkeyPatch, server: str, is_listening: bool, is_ready: bool, expected: str
) -> None:
    other = OldMachine()
    other.stage = "off"
    things = server_resources("stopped", PORT, "10.0.0.99")
    async with cloud({"stopped": other}, other.stop, things) as (config, _):
        power = power_of(config, server, monkeypatch, is_listening=is_listening, is_ready=is_ready)
        assert await power.running_evidence()
        with pytest.raises(NotReady, match=expected):
            await power.wait_for_cloud()


async def test_probes_of_the_ports_close_their_connections(monkeypatch):
    writer = Mock(asyncio.StreamWriter)
    monkeypatch.setattr(asyncio, "open_connection", connect := AsyncMock(return_value=(None, writer)))
    power = Power(Mock(machine=NodeRef("master-1", ADDRESS), server=""), Mock(), WaitOptions(), None)
    assert await power.running_evidence()
    assert writer.close.call_count == connect.await_count


async def test_deleted_server_of_a_dead_machine_is_off(monkeypatch: pytest.MonkeyPatch) -> None:
    async with cloud({}, OldMachine().stop) as (config, _):
        power = power_of(config, ID, monkeypatch, is_listening=False, is_ready=False)
        await power.wait_for_cloud()
        await power.power_off()
        assert await power.running_evidence() == ""


async def test_locked_server_is_reported_with_novas_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    things[ID]["locked"] = True
    async with cloud({ID: old}, old.stop, things) as (config, _):
        with pytest.raises(NotReady, match=f"Instance {ID} is locked; .*unlock"):
            await power_of(config, ID, monkeypatch, is_listening=True, is_ready=True).power_off()


async def test_openstack_errors_do_not_show_the_secret() -> None:
    old = OldMachine()
    async with cloud({ID: old}, old.stop, region="RegionTwo") as (config, _):
        with pytest.raises(CloudError, match="has no compute service in the region RegionTwo"):
            await server_of(config).stop()
    async with cloud({ID: old}, old.stop, fault=Mock(side_effect=httpx.ConnectError("refused"))) as (config, _):
        with pytest.raises(CloudError, match=r"OpenStack at openstack\.invalid: ") as caught:
            await server_of(config).running_evidence()
    assert "hunter2" not in str(caught.value) + repr(Cloud.of(config))
    async with cloud({ID: old}, old.stop, auth={"identity": {"methods": ["token"]}}) as (config, _):
        with pytest.raises(CloudError, match=r"failed to log in: The request .* requires authentication"):
            await server_of(config).stop()


async def test_expired_token_is_renewed() -> None:
    old = OldMachine()
    async with cloud({ID: old}, old.stop) as (config, requests):
        server = server_of(config)
        await server.running_evidence()
        server._session._token = "expired"
        assert await server.running_evidence() == "the server is ACTIVE"
        assert [request.path for request in requests].count("/v3/auth/tokens") == 2


async def test_port_is_deleted_to_free_its_address() -> None:
    old, things = (
        OldMachine(),
        server_resources(ID, PORT, ADDRESS) | {"other": {"kind": "port", "address": ADDRESS, "uses": ["else"]}},
    )
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET) as (config, requests):
        await network_of(config).free_address()
        await network_of(config).free_address()
    assert things[PORT]["kind"] == "nothing" and things["other"]["kind"] == "port", "other subnets are not touched"
    delete, detach = f"/network/v2.0/ports/{PORT}", f"/compute/v2.1/servers/{ID}/os-interface/{PORT}"
    assert deleted_paths(requests) == [delete, detach, delete]


async def test_nova_deletes_the_port_that_it_created() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS, made_with=ID)
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET) as (config, _):
        await network_of(config).free_address()
    assert things[PORT]["kind"] == "nothing"


async def test_port_detached_by_an_interrupted_run_is_deleted() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    things[ID]["uses"] = []
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET) as (config, _):
        await network_of(config).free_address()
    assert things[PORT]["kind"] == "nothing"


async def test_port_of_another_server_is_not_touched() -> None:
    old, things = OldMachine(), server_resources("other", PORT, ADDRESS)
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET) as (config, requests):
        with pytest.raises(NotReady, match=f"`openstack server remove port other {PORT}`, which disconnects"):
            await network_of(config, ID, ONE_POLL).free_address()
    assert not deleted_paths(requests)


async def test_reused_port_is_detached_not_deleted() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET, ports={ADDRESS: PORT}) as (config, requests):
        await network_of(config).free_address()
        assert things[PORT]["address"] == ADDRESS and things[ID]["uses"] == []
        assert deleted_paths(requests) == [f"/compute/v2.1/servers/{ID}/os-interface/{PORT}"]


async def test_port_created_with_its_server_cannot_be_reused() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS, made_with=ID)
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET, ports={ADDRESS: PORT}) as (config, _):
        with pytest.raises(
            OperationError, match=rf"port {PORT} does not exist: .*remove `port` from the node with the address"
        ):
            await network_of(config).free_address()


async def test_operator_must_free_the_port_without_a_server_id() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET) as (config, _):
        with pytest.raises(
            NotReady, match=rf"address to be free; .*port {PORT} has the address; .*remove port {ID} {PORT}`"
        ):
            await network_of(config, "", ONE_POLL).free_address()
    async with cloud({ID: old}, old.stop, things, ports={ADDRESS: PORT}) as (config, requests):
        with pytest.raises(NotReady, match=rf"`openstack server remove port {ID} {PORT}`"):
            await network_of(config, "", ONE_POLL).free_address()
        assert not deleted_paths(requests)


async def test_advice_deletes_only_the_detached_port_with_the_address() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    things[ID]["uses"] = []
    things["other"] = {"kind": "port", "address": ADDRESS, "uses": ["else"]}
    async with cloud({ID: old}, old.stop, things, subnet=SUBNET) as (config, requests):
        with pytest.raises(NotReady) as error:
            await network_of(config, "", ONE_POLL).free_address()
        port = named_in(error.value.hint, r"`openstack port delete (\S+)`")
        await Session(Cloud.of(config)).call("network", "DELETE", f"/v2.0/ports/{port}")
        await network_of(config, "", ONE_POLL).free_address()
    assert deleted_paths(requests) == [f"/network/v2.0/ports/{PORT}"]
    assert things["other"]["kind"] == "port" and old.stage == "running"


@pytest.mark.parametrize(("is_attached", "status"), [(True, 500), (False, 403)])
async def test_port_is_detached_only_if_its_server_protects_it(is_attached, status):
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    things[ID]["uses"] = [PORT] if is_attached else []
    async with cloud({ID: old}, old.stop, things, fail_deletions(status), subnet=SUBNET) as (config, requests):
        with pytest.raises(NotReady, match=f"status {status}") as error:
            await network_of(config, ID, ONE_POLL).free_address()
    assert deleted_paths(requests) == [f"/network/v2.0/ports/{PORT}"]
    assert ("unlock" in error.value.hint) is is_attached
    assert "disconnects" not in error.value.hint


async def test_port_that_someone_else_deletes_first_is_free():
    def delete_first(request):
        if request.method != "DELETE":
            return None
        del things[PORT]
        return 404

    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    async with cloud({ID: old}, old.stop, things, delete_first, subnet=SUBNET) as (config, requests):
        await network_of(config).free_address()
    assert deleted_paths(requests) == [f"/network/v2.0/ports/{PORT}"]


async def test_machine_is_removed_from_the_load_balancer_pool() -> None:
    old, things = OldMachine(), server_resources(ID, PORT, ADDRESS)
    things["new"] = {"kind": "member", "uses": [POOL], "member": [POOL, "10.0.0.31", 6443]}
    async with cloud({ID: old}, old.stop, things, pool=POOL) as (config, _):
        await network_of(config).leave_pool()
    assert [name for name, thing in things.items() if thing["kind"] == "member"] == ["new"]
    async with cloud({ID: old}, old.stop, things) as (config, requests):
        await network_of(config).leave_pool()
        assert requests == [], "the stack has no load balancer"
