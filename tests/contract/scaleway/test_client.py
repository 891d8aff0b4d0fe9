"""The program's Scaleway calls work with the responses of the real API."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

import pytest

from talos_stacks.clients import scaleway
from talos_stacks.clients.scaleway import Client, Gateway, PatRule, ScalewayError, default_routes
from talos_stacks.core.errors import OperationError
from talos_stacks.core.ports import PortForward
from talos_stacks.engine.pending_operations import OrphanError
from talos_stacks.platforms.scaleway.network_users import require_unused_network
from tests.advice.reading import named_in
from tests.contract.scaleway.recordings import (
    ADDRESSES,
    GATEWAY_IPS,
    GATEWAY_NETWORKS,
    IMAGE,
    NIC,
    PAT_RULE,
    ZONE,
    Exchange,
    Replay,
    cassette,
    find,
)
from tests.engine.recovery.interrupted import TAGS, delete_orphan
from tests.simulator.scaleway_api import answer_with

Play = Callable[[Iterable[Exchange]], Replay]
DELETED = "it existed at Scaleway and was deleted"


@pytest.fixture
def play(monkeypatch: pytest.MonkeyPatch) -> Play:
    def install(exchanges: Iterable[Exchange]) -> Replay:
        replay = Replay(exchanges)
        answer_with(monkeypatch, replay)
        return replay

    monkeypatch.setattr(scaleway, "_POLL_INTERVAL", 0)
    return install


def tagged(listed: Exchange) -> Exchange:
    """Return a list whose resources have a stack's tags."""
    body = {key: [item | {"tags": TAGS} for item in items] for key, items in listed.body.items()}
    return replace(listed, body=body)


def pending(kind: str, **inputs: Any) -> dict[str, Any]:
    return {"type": f"scaleway:module:{kind}", "inputs": {"zone": ZONE, "projectId": "project", "tags": TAGS, **inputs}}


async def test_instance_types_are_read_from_every_page(play: Play) -> None:
    replay = play(find(NIC, "GET", "products/servers")[:3])
    types = await scaleway.server_types(Client("key"), ZONE)
    assert len(types) == 107 and all("per_page" in request.url.params for request in replay.requests)
    assert types["PRO2-XXS"] == scaleway.ServerType("amd64", 2, 8 * 2**30)
    assert types["BASIC2-A2C-4G"].architecture == "arm64"


async def test_instance_is_listed_without_its_root_volume(play: Play) -> None:
    attached = next(item for item in find(NIC, "GET", "servers/ID") if item.body["server"]["private_nics"])
    play([attached.as_list("servers", "server")])
    (server,) = await scaleway.list_servers(Client("key"), ZONE, "project")
    assert (server.id, server.volumes, len(server.private_nics)) == (attached.body["server"]["id"], set(), 1)


async def test_unattached_gateway_address_has_no_ports(play: Play) -> None:
    listed = find(GATEWAY_IPS, "GET", "/ips")[0]
    play([listed])
    assert await Gateway(Client("key"), ZONE, listed.body["ips"][0]["address"]).ports() == {}


async def test_port_is_opened_listed_and_closed(play: Play) -> None:
    ip, (created,) = find(PAT_RULE, "GET", "vpc-gw.*/ips/ID")[-1], find(PAT_RULE, "POST", "pat-rules")
    rules = created.as_list("pat_rules")
    lists = [*[ip.as_list("ips")] * 3, replace(rules, body={"pat_rules": []}), rules, rules]
    replay = play([*lists, created, *find(PAT_RULE, "DELETE", "pat-rules/ID")])
    gateway, port = Gateway(Client("key"), ZONE, ip.body["address"]), PortForward(2023, "172.26.168.2", 22)
    assert await gateway.open([port]) == ""
    assert await gateway.ports() == {port: PatRule(created.body["id"], created.body["created_at"])}
    assert await gateway.close([port]) == 1 and replay.left == []


async def test_advice_frees_a_port_that_forwards_to_another_target(play: Play) -> None:
    ip, (created,) = find(PAT_RULE, "GET", "vpc-gw.*/ips/ID")[-1], find(PAT_RULE, "POST", "pat-rules")
    taken = replace(created, body=created.body | {"private_ip": "172.26.168.9"}).as_list("pat_rules")
    lists = [*[ip.as_list("ips")] * 4, taken, taken, taken, replace(taken, body={"pat_rules": []})]
    replay = play([*lists, *find(PAT_RULE, "DELETE", "pat-rules/ID"), created])
    gateway, port = Gateway(Client("key"), ZONE, ip.body["address"]), PortForward(2023, "172.26.168.2", 22)
    with pytest.raises(ScalewayError, match="cuts off any other stack") as error:
        await gateway.open([port])
    public = int(named_in(str(error.value), r"gateway port (\d+)"))
    assert await gateway.close([other for other in await gateway.ports() if other.public == public]) == 1
    assert await gateway.open([port]) == "" and replay.left == []


async def test_default_route_is_read_from_gateway_networks(play: Play) -> None:
    listed = find(GATEWAY_NETWORKS, "GET", "gateway-networks")[0]
    replay, network = play([listed]), listed.url.params["private_network_ids"]
    assert await default_routes(Client("key"), ZONE, network) == {listed.body["gateway_networks"][0]["id"]: False}
    assert replay.requests[0].url.params["private_network_ids"] == network


async def test_guard_counts_the_listed_addresses(play: Play) -> None:
    listed = find(ADDRESSES, "GET", "/ips")[0]
    play([listed, listed])
    with pytest.raises(OperationError, match=rf"another stack \({listed.body['total_count']} address"):
        await require_unused_network("fr-par/network", {"accessKey": "key@project", "secretKey": "key"})


@pytest.mark.parametrize(("name", "path"), [(NIC, "servers/ID"), (IMAGE, "snapshots/ID"), (ADDRESSES, "ips/ID")])
async def test_error_has_the_status_and_scaleway_message(play: Play, name: str, path: str) -> None:
    missing = find(name, "GET", path, 404)[0]
    play([missing])
    with pytest.raises(ScalewayError, match=r"^Scaleway: resource is not found$") as caught:
        await Client("key").get(missing.url.path)
    assert caught.value.status == 404


def test_root_volume_that_outlives_its_orphaned_instance_is_named(play: Play) -> None:
    (terminate,) = (item for item in find(NIC, "POST", "action") if item.sent == {"action": "terminate"})
    running, *ending = cassette(NIC)[cassette(NIC).index(terminate) - 1 :]
    failing = [replace(item, status=403, body={}) if item.method == "DELETE" else item for item in ending]
    play([tagged(running.as_list("servers", "server")), running, *failing])
    with pytest.raises(OrphanError, match=running.body["server"]["volumes"]["0"]["id"]):
        delete_orphan(pending("Server", name=running.body["server"]["name"]))


def test_orphaned_instance_is_terminated_with_its_root_volume(play: Play) -> None:
    (terminate,) = (item for item in find(NIC, "POST", "action") if item.sent == {"action": "terminate"})
    running, *ending = cassette(NIC)[cassette(NIC).index(terminate) - 1 :]
    replay = play([tagged(running.as_list("servers", "server")), running, *ending])
    assert delete_orphan(pending("Server", name=running.body["server"]["name"])) == DELETED
    root = running.body["server"]["volumes"]["0"]["id"]
    assert (replay.requests[-1].method, replay.requests[-1].url.path) == (
        "DELETE",
        f"/block/v1/zones/{ZONE}/volumes/{root}",
    )


def test_instance_in_a_private_network_is_never_an_orphan(play: Play) -> None:
    attached = next(item for item in find(NIC, "GET", "servers/ID") if item.body["server"]["private_nics"])
    play([tagged(attached.as_list("servers", "server"))])
    outcome = delete_orphan(pending("Server", name=attached.body["server"]["name"]))
    assert outcome == "it does not exist at Scaleway"


def test_orphaned_private_nic_is_deleted(play: Play) -> None:
    listed = find(NIC, "GET", "private_nics")[-1]
    (nic,) = listed.body["private_nics"]
    play([listed, *find(NIC, "DELETE", "private_nics/ID")])
    ids = {"serverId": f"{ZONE}/{nic['server_id']}", "privateNetworkId": f"fr-par/{nic['private_network_id']}"}
    assert delete_orphan(pending("PrivateNic", tags=None, **ids)) == DELETED


@pytest.mark.parametrize(("kind", "wrapper"), [("Image", "image"), ("Snapshot", None), ("Volume", None)])
def test_orphaned_storage_is_found_by_name(play: Play, kind: str, wrapper: str | None) -> None:
    key = f"{kind.lower()}s"
    deleted = find(IMAGE, "DELETE", f"{key}/ID")[0]
    listed = find(IMAGE, "GET", deleted.url.path)[0].as_list(key, wrapper)
    play([tagged(listed), deleted])
    assert delete_orphan(pending(kind, name=listed.body[key][0]["name"])) == DELETED


def test_orphaned_address_is_found_despite_its_prefix_length(play: Play) -> None:
    deleted = find(ADDRESSES, "DELETE", "ips/ID")[0]
    listed = find(ADDRESSES, "GET", deleted.url.path)[0].as_list("ips")
    play([tagged(listed), deleted])
    address, sources = listed.body["ips"][0]["address"].partition("/")[0], [{"privateNetworkId": "fr-par/network"}]
    assert delete_orphan(pending("Ip", address=address, region="fr-par", sources=sources)) == DELETED
