"""Servers that this program did not make: stopped, left alone when they are somebody else's, and their places freed."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.clients.openstack import Cloud, CloudError, Session
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.polling import Pace, Patience
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.kubeadm_removal.openstack_ports import Place
from talos_stacks.lifecycle.kubeadm_removal.openstack_server import Server
from talos_stacks.lifecycle.node.spec import Machine
from tests.clients.talos.test_conditions import ONE_LOOK
from tests.lifecycle.clouds import POOL, SUBNET, cloud, placed

ID, PORT = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (1, 5))
ADDRESS = "10.0.0.11"


class Old:
    """A machine of kubeadm's that is a server."""

    name = "master-1"

    def __init__(self) -> None:
        self.stage = "running"

    def describe(self) -> dict[str, Any]:
        return {"address": ADDRESS, "stage": self.stage}

    def record(self, event: str, **fields: object) -> None:
        """Nobody reads it."""

    async def stop(self, name: str) -> None:
        assert name == self.name
        self.stage = "off"


def server_of(who: str, identity: str = ID, address: str = ADDRESS) -> Server:
    return Server(Session(Cloud.of(who)), identity, address)


def place_of(who: str, server: str = ID, pace: Pace | None = None) -> Place:
    return Place(
        Session(Cloud.of(who)), Machine("master-1", ADDRESS), server, Patience(timeout=60, pace=pace or Pace())
    )


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    return tmp_path


async def test_a_server_is_stopped_and_never_more(folder: Path) -> None:
    old = Old()
    async with cloud(folder, {ID: old}, old.stop) as (who, asked):
        server = server_of(who)
        assert await server.life() == "its server is ACTIVE"
        await server.stop()
        assert await server.life() == ""
        await server.stop()
    changes = [(each.path, each.body) for each in asked if each.method != "GET"][1:]
    assert changes == [(f"/compute/v2.1/servers/{ID}/action", b'{"os-stop":null}')]


async def test_the_server_of_another_machine_is_left_alone(folder: Path) -> None:
    old = Old()
    async with cloud(folder, {ID: old}, old.stop) as (who, _):
        with pytest.raises(Refused, match=r"has 10\.0\.0\.11, not 10\.0\.0\.12: it is another machine's and was left"):
            await server_of(who, address="10.0.0.12").stop()
        with pytest.raises(CloudError, match=r"OpenStack has no server 0{32} in the region RegionOne"):
            await server_of(who, "0" * 32).stop()
    assert old.stage == "running"


async def test_what_the_cloud_refuses_is_said_without_the_secret(folder: Path) -> None:
    old = Old()
    async with cloud(folder, {ID: old}, old.stop, region="RegionTwo") as (who, _):
        with pytest.raises(CloudError, match="has no compute service in the region RegionTwo"):
            await server_of(who).stop()
    async with cloud(folder, {ID: old}, old.stop, auth={"identity": {"methods": ["token"]}}) as (who, _):
        with pytest.raises(CloudError, match=r"does not log in: The request .* requires authentication"):
            await server_of(who).stop()
    with pytest.raises(CloudError, match=r"OpenStack at 127\.0\.0\.1: ") as silent:
        await server_of(who).life()
    assert "hunter2" not in str(silent.value) + repr(Cloud.of(who))


async def test_a_token_that_has_ended_is_asked_for_anew(folder: Path) -> None:
    old = Old()
    async with cloud(folder, {ID: old}, old.stop) as (who, asked):
        server = server_of(who)
        await server.life()
        server._session._token = "ended"
        assert await server.life() == "its server is ACTIVE"
        assert [each.path for each in asked].count("/v3/auth/tokens") == 2


async def test_its_port_is_deleted_for_another_one_with_its_address(folder: Path) -> None:
    old, things = Old(), placed(ID, PORT, ADDRESS) | {"other": {"kind": "port", "address": ADDRESS, "uses": ["else"]}}
    async with cloud(folder, {ID: old}, old.stop, things, subnet=SUBNET) as (who, asked):
        await place_of(who).free_address()
        await place_of(who).free_address()
    assert things[PORT]["kind"] == "nothing" and things["other"]["kind"] == "port", "an address is one of its subnet"
    assert [each.path for each in asked if each.method == "DELETE"] == [f"/network/v2.0/ports/{PORT}"]


async def test_a_port_that_a_node_takes_over_is_detached(folder: Path) -> None:
    old, things = Old(), placed(ID, PORT, ADDRESS)
    async with cloud(folder, {ID: old}, old.stop, things, subnet=SUBNET, ports={ADDRESS: PORT}) as (who, asked):
        await place_of(who).free_address()
        assert things[PORT]["address"] == ADDRESS and things[ID]["uses"] == []
        assert [each.path for each in asked if each.method == "DELETE"] == [
            f"/compute/v2.1/servers/{ID}/os-interface/{PORT}"
        ]


async def test_a_port_that_went_with_its_server_cannot_be_taken_over(folder: Path) -> None:
    old, things = Old(), placed(ID, PORT, ADDRESS, made_with=ID)
    async with cloud(folder, {ID: old}, old.stop, things, subnet=SUBNET, ports={ADDRESS: PORT}) as (who, _):
        with pytest.raises(Refused, match=rf"port {PORT} is not there: .*take `port` out of the node with the address"):
            await place_of(who).free_address()


async def test_the_port_of_a_server_that_is_not_named_is_left_to_its_owner(folder: Path) -> None:
    old, things = Old(), placed(ID, PORT, ADDRESS)
    async with cloud(folder, {ID: old}, old.stop, things, subnet=SUBNET) as (who, _):
        with pytest.raises(NotReady, match=rf"for its address to be free; .*port {PORT} has it; .*port delete {PORT}`"):
            await place_of(who, "", ONE_LOOK).free_address()
    async with cloud(folder, {ID: old}, old.stop, things, ports={ADDRESS: PORT}) as (who, asked):
        with pytest.raises(NotReady, match=rf"`openstack server remove port {ID} {PORT}`"):
            await place_of(who, "", ONE_LOOK).free_address()
        assert not [each for each in asked if each.method == "DELETE"]


async def test_the_load_balancer_sends_nobody_to_a_machine_that_goes(folder: Path) -> None:
    old, things = Old(), placed(ID, PORT, ADDRESS)
    things["new"] = {"kind": "member", "uses": [POOL], "member": [POOL, "10.0.0.31", 6443]}
    async with cloud(folder, {ID: old}, old.stop, things, pool=POOL) as (who, _):
        await place_of(who).leave_pool()
    assert [each for each, thing in things.items() if thing["kind"] == "member"] == ["new"]
    async with cloud(folder, {ID: old}, old.stop, things) as (who, asked):
        await place_of(who).leave_pool()
        assert asked == [], "the stack names no load balancer"
