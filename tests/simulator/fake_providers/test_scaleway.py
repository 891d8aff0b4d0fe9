"""The fake Scaleway provider rejects what the real one rejects, and fails silently where that one does."""

from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.cloud.scaleway import ScalewayLoadBalancer
from talos_stacks.simulator.fake_providers.scaleway import cloud
from talos_stacks.simulator.fake_providers.scaleway.cloud import LIMITS, Cloud
from talos_stacks.simulator.fake_providers.scaleway.provider import Scaleway
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import decode
from tests.simulator.fake_providers.plugin import Plugin, serve
from tests.simulator.fake_providers.proxmox import SCHEMATIC, FakeMachines, error_of
from tests.simulator.fake_providers.scaleway import ADDRESS, BUCKET, CONFIGURATION, PRIVATE, VPC, MemoryStorage, create
from tests.topology.stacks import valid

NETWORK = "nl-ams/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
SERVER, NIC = "scaleway:instance/server:Server", "scaleway:instance/privateNic:PrivateNic"
GROUP, IMAGE = "scaleway:instance/placementGroup:PlacementGroup", "scaleway:instance/image:Image"
SNAPSHOT, VOLUME = "scaleway:block/snapshot:Snapshot", "scaleway:block/volume:Volume"
GATEWAY, GATEWAY_NETWORK = (
    "scaleway:network/publicGateway:PublicGateway",
    "scaleway:network/gatewayNetwork:GatewayNetwork",
)
BALANCER = "scaleway:loadbalancers/loadBalancer:LoadBalancer"
BACKEND, FRONTEND = "scaleway:loadbalancers/backend:Backend", "scaleway:loadbalancers/frontend:Frontend"
IP = "nl-ams-2/9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513"


@pytest.fixture
async def scaleway(tmp_path: Path, machines: FakeMachines) -> AsyncIterator[Plugin]:
    store = Store("scaleway", ("things",), tmp_path / "scaleway.json")
    preexisting = {
        IP: {"kind": "public address", "name": "203.0.113.10"},
        **cloud.from_cluster(valid("scaleway-every-key")),
    }
    async with serve(Scaleway(Cloud(machines, store, lambda: preexisting, MemoryStorage()))) as plugin:
        await plugin.configure(**CONFIGURATION)
        yield plugin


async def boot_image(scaleway: Plugin, file: str = "good") -> tuple[str, Mapping[str, Any]]:
    snapshot = await create(scaleway, SNAPSHOT, **{"import": {"bucket": "images", "key": file}})
    resource_id, state = await scaleway.create(IMAGE, {"name": "talos", "rootVolumeId": snapshot})
    return str(resource_id), state


async def server(scaleway: Plugin, **changes: Any) -> dict[str, Any]:
    root = {"volumeType": "sbs_volume", "sizeInGb": 20}
    boot = {} if "image" in changes else {"image": (await boot_image(scaleway))[0]}
    return {"name": "cp-01", "type": "PRO2-XXS", "rootVolume": root} | boot | changes


async def nic_inputs(
    scaleway: Plugin, server_id: str, network: str = NETWORK, address: str = "172.16.20.11"
) -> dict[str, Any]:
    reserved = await create(scaleway, ADDRESS, address=address, sources=[{"privateNetworkId": network}])
    return {"serverId": server_id, "privateNetworkId": network, "ipamIpIds": [reserved]}


async def test_server_finds_only_the_resources_of_its_zone(scaleway: Plugin) -> None:
    group = await create(scaleway, GROUP, name="group", zone="nl-ams-1")
    volume = await create(scaleway, VOLUME, name="data", sizeInGb=10, iops=5000, zone="nl-ams-1")
    for changes, missing in (
        ({"zone": "nl-ams-1"}, "image"),
        ({"placementGroupId": group}, "placement group"),
        ({"additionalVolumeIds": [volume]}, "volume"),
        ({"zone": "nl-ams-4"}, "zone"),
    ):
        error = await error_of(scaleway.create(SERVER, await server(scaleway, **changes)))
        assert f"{missing} nl-ams-" in error and "could not be found" in error


async def test_server_becomes_a_machine_with_its_private_nic(scaleway: Plugin, machines: FakeMachines) -> None:
    resource_id, state = await scaleway.create(SERVER, await server(scaleway))
    assert machines.calls == []
    nic_id, nic_state = await scaleway.create(NIC, await nic_inputs(scaleway, resource_id))
    keys = ("uuid", "address", "platform", "schematic", "talos_version")
    assert [machines.hardware[key] for key in keys] == [
        resource_id.rpartition("/")[2],
        "172.16.20.11",
        "scaleway",
        SCHEMATIC,
        "v1.13.9",
    ]
    await scaleway.delete(NIC, nic_id, nic_state)
    await scaleway.delete(SERVER, resource_id, state)
    uuid = resource_id.rpartition("/")[2]
    assert machines.calls[1:] == [("power", uuid, "off"), ("delete", uuid)]


async def test_machine_boots_only_with_a_pushed_default_route(scaleway: Plugin, machines: FakeMachines) -> None:
    vpc = await create(scaleway, VPC, name="demo")
    network = await create(scaleway, PRIVATE, vpcId=vpc, ipv4Subnet={"subnet": "172.16.40.0/24"})
    gateway = await create(scaleway, GATEWAY, type="VPC-GW-S", ipId=IP)
    without_route = {"gatewayId": gateway, "privateNetworkId": network}
    resource_id, state = await scaleway.create(GATEWAY_NETWORK, without_route)
    server_id = await create(scaleway, SERVER, **await server(scaleway))
    await scaleway.create(NIC, await nic_inputs(scaleway, server_id, network, "172.16.40.11"))
    assert not machines.calls and "no gateway pushes its default route" in scaleway.warnings[0]
    await scaleway.update(
        GATEWAY_NETWORK, resource_id, state, without_route | {"ipamConfigs": [{"pushDefaultRoute": True}]}
    )
    other = await create(scaleway, SERVER, **await server(scaleway, name="cp-02"))
    await scaleway.create(NIC, await nic_inputs(scaleway, other, network, "172.16.40.12"))
    assert machines.calls == [("create", "cp-02")]


async def test_failed_import_shows_only_in_the_image_state(scaleway: Plugin) -> None:
    assert (await boot_image(scaleway))[1]["state"] == "available"
    broken, state = await boot_image(scaleway, "raw")
    assert state["state"] == "error"
    error = await error_of(scaleway.create(SERVER, await server(scaleway, image=broken)))
    assert error == "image talos is not available"
    assert "object none was not found in bucket images" in await error_of(boot_image(scaleway, "none"))


async def test_image_protects_its_snapshot_and_its_deletion_leaves_a_server_unchanged(scaleway: Plugin) -> None:
    snapshot = await create(scaleway, SNAPSHOT, **{"import": {"bucket": "images", "key": "good"}})
    resource_id, state = await scaleway.create(IMAGE, {"name": "talos", "rootVolumeId": snapshot})
    assert "is in use by image talos" in await error_of(scaleway.delete(SNAPSHOT, snapshot, {"zone": "nl-ams-2"}))
    server_id, running = await scaleway.create(SERVER, await server(scaleway, image=resource_id))
    await scaleway.delete(IMAGE, resource_id, state)
    refreshed = await scaleway.read(SERVER, server_id, running)
    assert refreshed.properties["image"] == resource_id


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
async def test_only_some_changes_replace_a_server(
    scaleway: Plugin, changes: dict[str, Any], replaces: list[str]
) -> None:
    inputs = await server(scaleway)
    _, state = await scaleway.create(SERVER, inputs)
    difference = await scaleway.diff(SERVER, state, inputs | changes)
    assert list(difference.replaces) == replaces and list(difference.diffs) == list(changes)


async def test_type_change_reboots_and_group_change_is_rejected(scaleway: Plugin, machines: FakeMachines) -> None:
    inputs = await server(scaleway)
    resource_id, state = await scaleway.create(SERVER, inputs)
    await scaleway.create(NIC, await nic_inputs(scaleway, resource_id))
    await scaleway.update(SERVER, resource_id, state, inputs | {"type": "PRO2-XS"})
    assert machines.calls[-1] == ("power", resource_id.rpartition("/")[2], "cycle")
    group = await create(scaleway, GROUP, name="cp", policyMode="enforced")
    error = await error_of(scaleway.update(SERVER, resource_id, state, inputs | {"placementGroupId": group}))
    assert error.endswith("instance must be stopped to change placement group")


async def test_server_without_a_host_remains_and_counts_for_the_quota(
    scaleway: Plugin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(LIMITS, "hosts=1,server=3")
    strict = await create(scaleway, GROUP, name="cp", policyMode="enforced")
    soft = await create(scaleway, GROUP, name="worker", policyMode="optional")
    await scaleway.create(SERVER, await server(scaleway, placementGroupId=strict))
    error = await error_of(scaleway.create(SERVER, await server(scaleway, placementGroupId=strict)))
    assert error.endswith("placement group cp cannot be respected: no host is free")
    await scaleway.create(SERVER, await server(scaleway, placementGroupId=soft))
    error = await error_of(scaleway.create(SERVER, await server(scaleway)))
    assert error == "quota exceeded for server: requested 1, but already used 3 of 3"


async def test_server_out_of_stock_fails_after_its_creation(scaleway: Plugin, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(LIMITS, "stock=0")
    error = await error_of(scaleway.create(SERVER, await server(scaleway)))
    assert error.startswith("creating urn:") and error.endswith("resource PRO2-XXS is out of stock")


async def test_stopped_server_starts_only_when_its_state_changes(scaleway: Plugin, machines: FakeMachines) -> None:
    inputs = await server(scaleway, state="started")
    resource_id, state = await scaleway.create(SERVER, inputs)
    await scaleway.create(NIC, await nic_inputs(scaleway, resource_id))
    error = await error_of(scaleway.update(SERVER, resource_id, state, inputs | {"type": "BASIC2-A2C-8G"}))
    assert error.endswith("failed to change server type server") and machines.calls[-1][2] == "off"
    stopped = await scaleway.update(SERVER, resource_id, state, inputs | {"type": "PRO2-XS"})
    assert stopped["state"] == "stopped" and machines.calls[-1][2] == "off"
    started = await scaleway.update(SERVER, resource_id, stopped, inputs | {"type": "PRO2-XS"})
    assert started["state"] == "started" and machines.calls[-1][2] == "on"


@pytest.mark.parametrize(
    ("kind", "root", "error"),
    [
        ("PRO2-XXL", "sbs_volume", "could not find a server type associated with PRO2-XXL"),
        ("PRO2-XXS", "l_ssd", "PRO2-XXS total local volume size must be between 0 B and 0 GB"),
        ("DEV1-M", "l_ssd", "image talos is on block storage, so the root volume cannot be l_ssd"),
        ("BASIC2-A2C-8G", "sbs_volume", "image talos is not for arm64"),
    ],
)
async def test_server_must_fit_its_type_and_image(scaleway: Plugin, kind: str, root: str, error: str) -> None:
    inputs = await server(scaleway, type=kind, rootVolume={"volumeType": root, "sizeInGb": 20})
    assert await error_of(scaleway.create(SERVER, inputs)) == error


async def test_occupied_placement_group_is_limited_and_keeps_its_mode(scaleway: Plugin) -> None:
    group, state = await scaleway.create(GROUP, {"name": "worker", "policyMode": "optional"})
    inputs = await server(scaleway, placementGroupId=group)
    for _ in range(20):
        await scaleway.create(SERVER, inputs)
    assert await error_of(scaleway.create(SERVER, inputs)) == "placement group worker already has 20 Instances"
    error = await error_of(scaleway.update(GROUP, group, state, {"name": "worker", "policyMode": "enforced"}))
    assert error.endswith("must be powered off to change its policy")


@pytest.mark.parametrize(
    ("address", "error"),
    [
        ("172.16.20.1", "address 172.16.20.1 cannot be booked in 172.16.20.0/24"),
        ("172.16.20.254", "address 172.16.20.254 cannot be booked in 172.16.20.0/24"),
        ("172.16.21.9", "address 172.16.21.9 cannot be booked in 172.16.20.0/24"),
        ("172.16.20.11", "address 172.16.20.11 is already booked"),
    ],
)
async def test_reserved_address_must_be_free_and_in_the_subnet(scaleway: Plugin, address: str, error: str) -> None:
    inputs = {"sources": [{"privateNetworkId": NETWORK}]}
    await scaleway.create(ADDRESS, inputs | {"address": "172.16.20.11"})
    assert await error_of(scaleway.create(ADDRESS, inputs | {"address": address})) == error


async def test_attached_address_cannot_be_reused_or_deleted(scaleway: Plugin) -> None:
    resource_id, _ = await scaleway.create(SERVER, await server(scaleway))
    inputs = await nic_inputs(scaleway, resource_id)
    await scaleway.create(NIC, inputs)
    assert "172.16.20.11 is already attached to network card" in await error_of(scaleway.create(NIC, inputs))
    location = {"region": "nl-ams"}
    assert "is in use by network card" in await error_of(scaleway.delete(ADDRESS, inputs["ipamIpIds"][0], location))


async def test_load_balancer_follows_its_frontend_and_backend(scaleway: Plugin, tmp_path: Path) -> None:
    location = {"privateNetworkId": NETWORK}
    attachment = {**location, "ipamIds": await create(scaleway, ADDRESS, address="172.16.20.5", sources=[location])}
    parent = {
        "lbId": await create(scaleway, BALANCER, type="LB-S", assignFlexibleIp=False, privateNetworks=[attachment])
    }
    inputs = {**parent, "forwardProtocol": "tcp", "forwardPort": 6443, "serverIps": ["172.16.20.11"]}
    backend, state = await scaleway.create(BACKEND, inputs)
    store = Store("scaleway", ("things",), tmp_path / "scaleway.json")
    balancer = ScalewayLoadBalancer(store, "172.16.20.5", 443)
    assert balancer.backends() == []
    await create(scaleway, FRONTEND, **parent, backendId=backend, inboundPort=443)
    assert balancer.backends() == [("172.16.20.11", 6443)]
    await scaleway.update(BACKEND, str(backend), state, inputs | {"serverIps": ["172.16.20.12", "172.16.20.13"]})
    assert balancer.backends() == [("172.16.20.12", 6443), ("172.16.20.13", 6443)]
    assert (
        ScalewayLoadBalancer(store, "172.16.20.5", 6443).backends()
        == ScalewayLoadBalancer(store, "172.16.20.6", 443).backends()
        == []
    )


async def test_volume_grows_in_place_and_shrinks_by_replacement(scaleway: Plugin) -> None:
    inputs = {"name": "data", "sizeInGb": 100, "iops": 5000}
    _, state = await scaleway.create(VOLUME, inputs)
    assert list((await scaleway.diff(VOLUME, state, inputs | {"sizeInGb": 200})).replaces) == []
    assert list((await scaleway.diff(VOLUME, state, inputs | {"sizeInGb": 50})).replaces) == ["sizeInGb"]


async def test_machine_sees_a_volume_that_is_attached_and_resized(scaleway: Plugin, machines: FakeMachines) -> None:
    instance, inputs = await server(scaleway), {"name": "data", "sizeInGb": 100, "iops": 5000}
    volume, state = await scaleway.create(VOLUME, inputs)
    await scaleway.update(
        SERVER, *await scaleway.create(SERVER, instance), instance | {"additionalVolumeIds": [volume]}
    )
    assert machines.hardware["disks"][1]["size"] == 100 * 10**9
    await scaleway.update(VOLUME, volume, state, inputs | {"sizeInGb": 200})
    assert machines.hardware["disks"][1]["size"] == 200 * 10**9


async def test_other_project_is_denied(scaleway: Plugin) -> None:
    other = "00000000-0000-0000-0000-000000000000"
    error = await error_of(scaleway.create(BUCKET, {"name": "images", "projectId": other}))
    assert error == f"insufficient permissions in project {other}"


async def test_import_differs_only_in_what_the_provider_does_not_read(scaleway: Plugin) -> None:
    inputs = {SERVER: await server(scaleway)}
    resource_id, _ = await scaleway.create(SERVER, inputs[SERVER])
    inputs[NIC] = await nic_inputs(scaleway, resource_id)
    nic_id, _ = await scaleway.create(NIC, inputs[NIC])
    (reserved,) = inputs[NIC].pop("ipamIpIds")  # an import cannot read it
    inputs[ADDRESS] = {"address": "172.16.20.11", "sources": [{"privateNetworkId": NETWORK}]}
    unread = {SERVER: ["replaceOnTypeChange"], NIC: [], ADDRESS: ["sources"]}
    for kind, import_id in ((SERVER, resource_id), (NIC, nic_id), (ADDRESS, reserved)):
        response = await scaleway.read(kind, import_id, {})
        difference = await scaleway.diff(kind, decode(response.properties), inputs[kind])
        assert (list(difference.diffs), list(difference.replaces)) == (unread[kind], [])
