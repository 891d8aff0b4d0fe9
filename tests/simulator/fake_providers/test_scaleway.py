"""The pretended Scaleway refuses what the real one refuses, and is silent where that is silent."""

from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.scaleway import existing
from talos_stacks.simulator.fake_providers.scaleway.cloud import LIMITS, Cloud
from talos_stacks.simulator.fake_providers.scaleway.provider import Scaleway
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import decode
from talos_stacks.simulator.images import FORMATS, image
from talos_stacks.simulator.scaleway import Balancer
from tests.simulator.fake_providers.plugin import Plugin, served
from tests.simulator.fake_providers.proxmox import SCHEMATIC, World, failing
from tests.topology.stacks import valid

PROJECT = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
CONFIGURATION = {
    "accessKey": "SCWXXXXXXXXXXXXXXXXX",
    "secretKey": "11111111-1111-1111-1111-111111111111",
    "projectId": PROJECT,
    "region": "nl-ams",
    "zone": "nl-ams-2",
}
NETWORK = "nl-ams/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
SERVER, CARD = "scaleway:instance/server:Server", "scaleway:instance/privateNic:PrivateNic"
GROUP, IMAGE = "scaleway:instance/placementGroup:PlacementGroup", "scaleway:instance/image:Image"
SNAPSHOT, VOLUME = "scaleway:block/snapshot:Snapshot", "scaleway:block/volume:Volume"
ADDRESS, BUCKET = "scaleway:ipam/ip:Ip", "scaleway:object/bucket:Bucket"
GATEWAY, WAY_OUT = "scaleway:network/publicGateway:PublicGateway", "scaleway:network/gatewayNetwork:GatewayNetwork"
PRIVATE, VPC = "scaleway:network/privateNetwork:PrivateNetwork", "scaleway:network/vpc:Vpc"
BALANCER = "scaleway:loadbalancers/loadBalancer:LoadBalancer"
BACKEND, FRONTEND = "scaleway:loadbalancers/backend:Backend", "scaleway:loadbalancers/frontend:Frontend"
IP = "nl-ams-2/9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513"


class Files:
    """Object storage in this process."""

    def __init__(self) -> None:
        good = image("scaleway-amd64.qcow2", SCHEMATIC, "v1.13.9") or b""
        self.files = {"good": good, "raw": FORMATS["raw"]()}

    def open(self, access_key: str, secret_key: str, region: str) -> None:
        assert access_key == f"{CONFIGURATION['accessKey']}@{PROJECT}"

    async def create(self, bucket: str) -> None: ...

    async def delete(self, bucket: str, *, force: bool) -> None: ...

    async def read(self, bucket: str, key: str) -> bytes:
        if key not in self.files:
            raise ProviderError(f"object {key} was not found in bucket {bucket}")
        return self.files[key]


@pytest.fixture
async def scaleway(tmp_path: Path, world: World) -> AsyncIterator[Plugin]:
    store = Store("scaleway", ("things",), tmp_path / "scaleway.json")
    named = {IP: {"kind": "public address", "name": "203.0.113.10"}, **existing.of(valid("scaleway-every-key"))}
    async with served(Scaleway(Cloud(world, store, lambda: named, Files()))) as plugin:
        await plugin.configure(**CONFIGURATION)
        yield plugin


async def made(scaleway: Plugin, kind: str, **inputs: Any) -> str:
    assert (await scaleway.check(kind, inputs))[1] == []
    return str((await scaleway.create(kind, inputs))[0])


async def boot_image(scaleway: Plugin, file: str = "good") -> tuple[str, Mapping[str, Any]]:
    snapshot = await made(scaleway, SNAPSHOT, **{"import": {"bucket": "images", "key": file}})
    identity, state = await scaleway.create(IMAGE, {"name": "talos", "rootVolumeId": snapshot})
    return str(identity), state


async def server(scaleway: Plugin, **changes: Any) -> dict[str, Any]:
    root = {"volumeType": "sbs_volume", "sizeInGb": 20}
    boot = {} if "image" in changes else {"image": (await boot_image(scaleway))[0]}
    return {"name": "cp-01", "type": "PRO2-XXS", "rootVolume": root} | boot | changes


async def card(scaleway: Plugin, of: str, network: str = NETWORK, address: str = "172.16.20.11") -> dict[str, Any]:
    reserved = await made(scaleway, ADDRESS, address=address, sources=[{"privateNetworkId": network}])
    return {"serverId": of, "privateNetworkId": network, "ipamIpIds": [reserved]}


async def test_a_server_is_a_machine_once_it_has_a_network_card(scaleway: Plugin, world: World) -> None:
    identity, state = await scaleway.create(SERVER, await server(scaleway))
    assert world.asked == []
    on, plugged = await scaleway.create(CARD, await card(scaleway, identity))
    kept = ("uuid", "address", "platform", "schematic", "talos_version")
    assert [world.hardware[key] for key in kept] == [
        identity.rpartition("/")[2],
        "172.16.20.11",
        "scaleway",
        SCHEMATIC,
        "v1.13.9",
    ]
    await scaleway.delete(CARD, on, plugged)
    await scaleway.delete(SERVER, identity, state)
    uuid = identity.rpartition("/")[2]
    assert world.asked[1:] == [("power", uuid, "off"), ("delete", uuid)]


async def test_a_network_without_a_pushed_route_lets_no_machine_come_up(scaleway: Plugin, world: World) -> None:
    vpc = await made(scaleway, VPC, name="demo")
    network = await made(scaleway, PRIVATE, vpcId=vpc, ipv4Subnet={"subnet": "172.16.40.0/24"})
    gateway = await made(scaleway, GATEWAY, type="VPC-GW-S", ipId=IP)
    silent = {"gatewayId": gateway, "privateNetworkId": network}
    identity, state = await scaleway.create(WAY_OUT, silent)
    one = await made(scaleway, SERVER, **await server(scaleway))
    await scaleway.create(CARD, await card(scaleway, one, network, "172.16.40.11"))
    assert not world.asked and "no gateway pushes its default route" in scaleway.warnings[0]
    await scaleway.update(WAY_OUT, identity, state, silent | {"ipamConfigs": [{"pushDefaultRoute": True}]})
    other = await made(scaleway, SERVER, **await server(scaleway, name="cp-02"))
    await scaleway.create(CARD, await card(scaleway, other, network, "172.16.40.12"))
    assert world.asked == [("create", "cp-02")]


async def test_an_import_that_fails_ends_well_and_only_the_image_tells(scaleway: Plugin) -> None:
    assert (await boot_image(scaleway))[1]["state"] == "available"
    broken, state = await boot_image(scaleway, "raw")
    assert state["state"] == "error"
    told = await failing(scaleway.create(SERVER, await server(scaleway, image=broken)))
    assert told == "image talos is not available"
    assert "object none was not found in bucket images" in await failing(boot_image(scaleway, "none"))


async def test_an_image_keeps_its_snapshot_and_outlives_no_server_unnoticed(scaleway: Plugin) -> None:
    snapshot = await made(scaleway, SNAPSHOT, **{"import": {"bucket": "images", "key": "good"}})
    identity, state = await scaleway.create(IMAGE, {"name": "talos", "rootVolumeId": snapshot})
    assert "is in use by image talos" in await failing(scaleway.delete(SNAPSHOT, snapshot, {"zone": "nl-ams-2"}))
    one, running = await scaleway.create(SERVER, await server(scaleway, image=identity))
    await scaleway.delete(IMAGE, identity, state)
    seen = await scaleway.read(SERVER, one, running)
    assert "image" not in seen.properties


@pytest.mark.parametrize(
    ("changes", "replaces"),
    [
        ({"image": "nl-ams-2/another"}, ["image"]),
        ({"rootVolume": {"volumeType": "l_ssd", "sizeInGb": 20}}, ["rootVolume"]),
        ({"rootVolume": {"volumeType": "sbs_volume", "sizeInGb": 30}}, []),
        ({"type": "PRO2-XS"}, []),
        ({"zone": "nl-ams-1"}, ["zone"]),
    ],
)
async def test_what_replaces_a_server(scaleway: Plugin, changes: dict[str, Any], replaces: list[str]) -> None:
    inputs = await server(scaleway)
    _, state = await scaleway.create(SERVER, inputs)
    difference = await scaleway.diff(SERVER, state, inputs | changes)
    assert list(difference.replaces) == replaces and list(difference.diffs) == list(changes)


async def test_another_type_stops_a_server_and_another_group_needs_that_before(scaleway: Plugin, world: World) -> None:
    inputs = await server(scaleway)
    identity, state = await scaleway.create(SERVER, inputs)
    await scaleway.create(CARD, await card(scaleway, identity))
    await scaleway.update(SERVER, identity, state, inputs | {"type": "PRO2-XS"})
    assert world.asked[-1] == ("power", identity.rpartition("/")[2], "cycle")
    group = await made(scaleway, GROUP, name="cp", policyMode="enforced")
    told = await failing(scaleway.update(SERVER, identity, state, inputs | {"placementGroupId": group}))
    assert told == "instance must be stopped to change placement group"


async def test_hosts_and_quota_end_where_the_lab_says(scaleway: Plugin, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(LIMITS, "hosts=1,server=2")
    strict = await made(scaleway, GROUP, name="cp", policyMode="enforced")
    soft = await made(scaleway, GROUP, name="worker", policyMode="optional")
    await scaleway.create(SERVER, await server(scaleway, placementGroupId=strict))
    told = await failing(scaleway.create(SERVER, await server(scaleway, placementGroupId=strict)))
    assert told == "placement group cp cannot be respected: no host is free"
    await scaleway.create(SERVER, await server(scaleway, placementGroupId=soft))
    told = await failing(scaleway.create(SERVER, await server(scaleway)))
    assert told == "quota exceeded for server: requested 1, but already used 2 of 2"


@pytest.mark.parametrize(
    ("address", "told"),
    [
        ("172.16.20.1", "address 172.16.20.1 cannot be booked in 172.16.20.0/24"),
        ("172.16.20.254", "address 172.16.20.254 cannot be booked in 172.16.20.0/24"),
        ("172.16.21.9", "address 172.16.21.9 cannot be booked in 172.16.20.0/24"),
        ("172.16.20.11", "address 172.16.20.11 is already booked"),
    ],
)
async def test_an_address_is_free_and_in_the_network(scaleway: Plugin, address: str, told: str) -> None:
    inputs = {"sources": [{"privateNetworkId": NETWORK}]}
    await scaleway.create(ADDRESS, inputs | {"address": "172.16.20.11"})
    assert await failing(scaleway.create(ADDRESS, inputs | {"address": address})) == told


async def test_an_address_is_of_one_card_and_kept_as_long(scaleway: Plugin) -> None:
    identity, _ = await scaleway.create(SERVER, await server(scaleway))
    inputs = await card(scaleway, identity)
    await scaleway.create(CARD, inputs)
    assert "172.16.20.11 is already attached to network card" in await failing(scaleway.create(CARD, inputs))
    place = {"region": "nl-ams"}
    assert "is in use by network card" in await failing(scaleway.delete(ADDRESS, inputs["ipamIpIds"][0], place))


async def test_a_load_balancer_leads_where_its_backend_says(scaleway: Plugin, tmp_path: Path) -> None:
    place = {"privateNetworkId": NETWORK}
    there = {**place, "ipamIds": await made(scaleway, ADDRESS, address="172.16.20.5", sources=[place])}
    of = {"lbId": await made(scaleway, BALANCER, type="LB-S", assignFlexibleIp=False, privateNetworks=[there])}
    inputs = {**of, "forwardProtocol": "tcp", "forwardPort": 6443, "serverIps": ["172.16.20.11"]}
    backend, state = await scaleway.create(BACKEND, inputs)
    store = Store("scaleway", ("things",), tmp_path / "scaleway.json")
    balancer = Balancer(store, "172.16.20.5", 443)
    assert balancer.behind() == []
    await made(scaleway, FRONTEND, **of, backendId=backend, inboundPort=443)
    assert balancer.behind() == [("172.16.20.11", 6443)]
    await scaleway.update(BACKEND, str(backend), state, inputs | {"serverIps": ["172.16.20.12", "172.16.20.13"]})
    assert balancer.behind() == [("172.16.20.12", 6443), ("172.16.20.13", 6443)]
    assert Balancer(store, "172.16.20.5", 6443).behind() == Balancer(store, "172.16.20.6", 443).behind() == []


async def test_a_volume_grows_and_never_shrinks(scaleway: Plugin) -> None:
    inputs = {"name": "data", "sizeInGb": 100, "iops": 5000}
    _, state = await scaleway.create(VOLUME, inputs)
    assert list((await scaleway.diff(VOLUME, state, inputs | {"sizeInGb": 200})).replaces) == []
    told = await failing(scaleway.diff(VOLUME, state, inputs | {"sizeInGb": 50}))
    assert told == "cannot shrink size_in_gb: it can only grow"


async def test_another_project_is_another_door(scaleway: Plugin) -> None:
    other = "00000000-0000-0000-0000-000000000000"
    told = await failing(scaleway.create(BUCKET, {"name": "images", "projectId": other}))
    assert told == f"insufficient permissions in project {other}"


async def test_an_instance_is_imported_with_its_card_and_address(scaleway: Plugin) -> None:
    wanted = {SERVER: await server(scaleway)}
    identity, _ = await scaleway.create(SERVER, wanted[SERVER])
    wanted[CARD] = await card(scaleway, identity)
    plugged, _ = await scaleway.create(CARD, wanted[CARD])
    (reserved,) = wanted[CARD].pop("ipamIpIds")  # the provider cannot ask for it
    wanted[ADDRESS] = {"address": "172.16.20.11", "sources": [{"privateNetworkId": NETWORK}]}
    for kind, there in ((SERVER, identity), (CARD, plugged), (ADDRESS, reserved)):
        found = await scaleway.read(kind, there, {})
        assert list((await scaleway.diff(kind, decode(found.properties), wanted[kind])).diffs) == [], kind
