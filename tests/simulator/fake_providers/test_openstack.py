"""The fake OpenStack provider: validation, dependencies, and servers that become machines."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from pulumi.runtime.proto import provider_pb2, status_pb2

from talos_stacks.simulator.fake_providers.openstack import cloud
from talos_stacks.simulator.fake_providers.openstack.cloud import LIMITS, Cloud
from talos_stacks.simulator.fake_providers.openstack.provider import Openstack
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.terraform import without_marks
from talos_stacks.simulator.fake_providers.values import decode
from tests.simulator.fake_providers.plugin import Plugin, serve
from tests.simulator.fake_providers.proxmox import SCHEMATIC, FakeMachines, error_of
from tests.topology.stacks import valid

CONFIGURATION = {
    "authUrl": "https://cloud.example.net:5000/v3",
    "region": "RegionOne",
    "applicationCredentialId": "0d5c1f6be2a44d7c8f0f3c9a7b6e5d41",
    "applicationCredentialSecret": "lab",
}
NETWORK, SUBNET = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (1, 2))
PORT, SERVER = "openstack:networking/port:Port", "openstack:compute/instance:Instance"
GROUP, IMAGE = "openstack:compute/serverGroup:ServerGroup", "openstack:images/image:Image"
VOLUME, ATTACH = "openstack:blockstorage/volume:Volume", "openstack:compute/volumeAttach:VolumeAttach"


@pytest.fixture
async def openstack(tmp_path: Path, machines: FakeMachines) -> AsyncIterator[Plugin]:
    store = Store("openstack", ("things",), tmp_path / "openstack.json")
    preexisting = cloud.from_cluster(valid("openstack-every-key"))
    async with serve(Openstack(Cloud(machines, store, lambda: preexisting))) as plugin:
        await plugin.configure(**CONFIGURATION)
        yield plugin


def port(address: str = "10.20.0.11") -> dict[str, Any]:
    return {"name": "cp-01", "networkId": NETWORK, "fixedIps": [{"subnetId": SUBNET, "ipAddress": address}]}


def image(factory: str, image_format: str = "qcow2", **changes: Any) -> dict[str, Any]:
    url = f"{factory}/image/{SCHEMATIC}/v1.13.9/openstack-amd64.{image_format}"
    return {"name": "talos", "containerFormat": "bare", "diskFormat": "qcow2", "imageSourceUrl": url} | changes


async def server(openstack: Plugin, factory: str, address: str = "10.20.0.11", **changes: Any) -> dict[str, Any]:
    """Create an image and a port, and return the inputs of a server that uses both."""
    image_id, _ = await openstack.create(IMAGE, image(factory))
    port_id, _ = await openstack.create(PORT, port(address))
    maintenance = {"configDrive": True, "userData": "#cloud-config"}
    return (
        {"name": "cp-01", "flavorName": "m1.large", "imageId": image_id, "networks": [{"port": port_id}]}
        | maintenance
        | changes
    )


async def test_server_boots_at_its_port_address(openstack: Plugin, machines: FakeMachines, factory: str) -> None:
    inputs = await server(openstack, factory)
    assert (await openstack.check(SERVER, inputs))[1] == []
    resource_id, state = await openstack.create(SERVER, inputs)
    hardware = {key: machines.hardware[key] for key in ("uuid", "address", "platform", "schematic", "talos_version")}
    assert hardware == {
        "uuid": resource_id,
        "address": "10.20.0.11",
        "platform": "openstack",
        "schematic": SCHEMATIC,
        "talos_version": "v1.13.9",
    }
    assert list((await openstack.diff(SERVER, state, inputs)).diffs) == []
    await openstack.delete(SERVER, resource_id, state)
    assert machines.calls[-1] == ("delete", resource_id)


async def test_server_without_user_data_is_unreachable(openstack: Plugin, machines: FakeMachines, factory: str) -> None:
    inputs = await server(openstack, factory)
    del inputs["userData"]
    await openstack.create(SERVER, inputs)
    assert not machines.calls
    assert "without user data on a config drive, Talos queries the metadata service" in openstack.warnings[0]


async def test_image_change_rebuilds_the_server_in_place(
    openstack: Plugin, machines: FakeMachines, factory: str
) -> None:
    inputs = await server(openstack, factory)
    resource_id, state = await openstack.create(SERVER, inputs)
    other, _ = await openstack.create(IMAGE, image(factory))
    assert list((await openstack.diff(SERVER, state, inputs | {"imageId": other})).replaces) == []
    await openstack.update(SERVER, resource_id, state, inputs | {"imageId": other})
    assert [call[0] for call in machines.calls] == ["create", "delete", "create"]
    assert "is rebuilt from another image: everything on its disk is lost" in openstack.warnings[0]


async def test_flavor_change_reboots_and_zone_change_replaces(
    openstack: Plugin, machines: FakeMachines, factory: str
) -> None:
    inputs = await server(openstack, factory)
    resource_id, state = await openstack.create(SERVER, inputs)
    await openstack.update(SERVER, resource_id, state, inputs | {"flavorName": "m1.xlarge"})
    assert machines.calls[-1] == ("power", resource_id, "cycle")
    assert list((await openstack.diff(SERVER, state, inputs | {"availabilityZone": "az2"})).replaces) == [
        "availabilityZone"
    ]


async def test_port_attaches_to_only_one_server(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    resource_id, state = await openstack.create(SERVER, inputs)
    assert "is still in use by server cp-01" in await error_of(openstack.create(SERVER, inputs | {"name": "other"}))
    await openstack.delete(SERVER, resource_id, state)
    await openstack.create(SERVER, inputs | {"name": "other"})


async def test_resources_in_use_cannot_be_deleted(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    device = {"sourceType": "image", "destinationType": "volume", "uuid": inputs.pop("imageId"), "volumeSize": 40}
    await openstack.create(SERVER, inputs | {"blockDevices": [device]})
    region = {"region": "RegionOne"}
    assert "is in use by server cp-01" in await error_of(openstack.delete(IMAGE, device["uuid"], region))
    assert "is in use by server cp-01" in await error_of(openstack.delete(PORT, inputs["networks"][0]["port"], region))


@pytest.mark.parametrize(
    ("address", "error"),
    [
        ("10.21.0.11", "is not a valid IP for the specified subnet (10.20.0.0/24)"),
        ("10.20.0.255", "is not a valid IP for the specified subnet"),
        ("10.20.0.21", "the IP address 10.20.0.21 is in use by port worker-01"),
    ],
)
async def test_port_address_must_be_free_and_in_the_subnet(openstack: Plugin, address: str, error: str) -> None:
    assert error in await error_of(openstack.create(PORT, port(address)))


async def test_server_over_the_quota_is_refused(
    openstack: Plugin, factory: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(LIMITS, "hosts=1,server=2")
    strict, _ = await openstack.create(GROUP, {"name": "cp", "policies": "anti-affinity"})
    soft, _ = await openstack.create(GROUP, {"name": "worker", "policies": "soft-anti-affinity"})
    inputs = [await server(openstack, factory, f"10.20.0.1{number}") for number in range(1, 4)]
    anti_affinity: dict[str, Any] = {"schedulerHints": [{"group": strict}]}
    await openstack.create(SERVER, inputs[0] | anti_affinity)
    await openstack.create(SERVER, inputs[1] | {"schedulerHints": [{"group": soft}]})
    error = await error_of(openstack.create(SERVER, inputs[2]))
    assert error == "quota exceeded for server: requested 1, but already used 2 of 2"


async def partial_state(call: Any) -> tuple[str, dict[str, Any], str]:
    """Return the id, the outputs and the reason that a failed call leaves in the state."""
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await call
    status = status_pb2.Status.FromString(caught.value.trailing_metadata()["grpc-status-details-bin"])
    detail = provider_pb2.ErrorResourceInitFailed.FromString(status.details[0].value)
    return detail.id, decode(detail.properties), detail.reasons[0]


@pytest.mark.parametrize("limits", ["hosts=1", "recheck=1"])
async def test_server_that_nova_cannot_build_stays_in_error(
    openstack: Plugin, machines: FakeMachines, factory: str, monkeypatch: pytest.MonkeyPatch, limits: str
) -> None:
    monkeypatch.setenv(LIMITS, limits)
    group, _ = await openstack.create(GROUP, {"name": "cp", "policies": "anti-affinity"})
    first, second = [await server(openstack, factory, f"10.20.0.1{n}", schedulerHints=[{"group": group}]) for n in "12"]
    await openstack.create(SERVER, first)
    resource_id, state, reason = await partial_state(openstack.create(SERVER, second))
    assert reason.startswith("creating urn:") and "unexpected state 'ERROR'" in reason and len(machines.calls) == 1
    refreshed = decode((await openstack.read(SERVER, resource_id, state, second)).properties)
    assert (refreshed["powerState"], refreshed["networks"]) == ("error", [])
    resize = openstack.update(SERVER, resource_id, state, second | {"flavorName": "m1.small"})
    assert "while it is in vm_state error" in await error_of(resize)
    monkeypatch.delenv(LIMITS)
    await openstack.delete(SERVER, resource_id, state)
    await openstack.create(SERVER, second)


async def test_failed_update_stores_values_that_were_never_applied(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    resource_id, state = await openstack.create(SERVER, inputs)
    wrong = inputs | {"flavorName": "unknown"}
    _, state, reason = await partial_state(openstack.update(SERVER, resource_id, state, wrong))
    assert reason.startswith("updating urn:") and list((await openstack.diff(SERVER, state, wrong)).diffs) == []
    assert decode((await openstack.read(SERVER, resource_id, state, inputs)).properties)["flavorName"] == "m1.large"
    assert (await openstack.update(SERVER, resource_id, state, wrong))["flavorName"] == "m1.large"


async def test_boot_source_is_required_only_at_creation(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    device = {"sourceType": "image", "destinationType": "volume", "uuid": inputs["imageId"], "volumeSize": 40}
    assert (await openstack.check(SERVER, inputs | {"blockDevices": [device]}))[1] == []
    del inputs["imageId"]
    assert (await openstack.check(SERVER, inputs))[1] == []
    assert "Neither a boot device, image ID, or image name" in await error_of(openstack.create(SERVER, inputs))


async def test_user_data_limit_applies_after_base64_encoding(openstack: Plugin) -> None:
    inputs = {"name": "cp-01", "flavorName": "m1.large", "imageId": "x", "networks": [{"port": "y"}]}
    assert (await openstack.check(SERVER, inputs | {"userData": "a" * 49149}))[1] == []
    _, failures = await openstack.check(SERVER, inputs | {"userData": "a" * 49150})
    assert failures == [("userData", "userData: is too long; Nova takes 65535 bytes of base64")]


async def test_image_must_be_uncompressed_and_match_its_format(openstack: Plugin, factory: str) -> None:
    _, failures = await openstack.check(IMAGE, image(factory, "raw.xz"))
    assert failures == [("imageSourceUrl", "imageSourceUrl: a server cannot boot a compressed image")]
    error = await error_of(openstack.create(IMAGE, image(factory, diskFormat="raw")))
    assert error.endswith("the file does not begin like a raw image")


async def test_volume_attaches_once_and_can_only_grow(openstack: Plugin, factory: str, machines: FakeMachines) -> None:
    server_id, _ = await openstack.create(SERVER, await server(openstack, factory))
    inputs = {"name": "data", "size": 100, "enableOnlineResize": True}
    volume, state = await openstack.create(VOLUME, inputs)
    await openstack.create(ATTACH, {"instanceId": server_id, "volumeId": volume})
    assert "is already attached" in await error_of(
        openstack.create(ATTACH, {"instanceId": server_id, "volumeId": volume})
    )
    assert (await openstack.update(VOLUME, volume, state, inputs | {"size": 200}))["size"] == 200
    assert machines.hardware["disks"][1:] == [
        {"name": "/dev/vdb", "size": 200 * 1024**3, "serial": volume[:20], "persistent": True}
    ]
    error = await error_of(openstack.update(VOLUME, volume, state, inputs | {"size": 50}))
    assert error.endswith("new size for extend must be greater than current size (200 GiB)")


@pytest.mark.parametrize(
    ("config", "error"),
    [
        ({"cloud": "prod"}, "there is no clouds.yaml in the lab"),
        ({"authUrl": None}, "one of 'auth_url' or 'cloud' must be specified"),
        ({"applicationCredentialSecret": None}, "set either an application credential with its secret"),
        ({"userName": "a", "password": "b", "tenantName": "c"}, "set either an application credential"),
    ],
)
async def test_configuration_needs_auth_url_and_one_credential(
    openstack: Plugin, config: dict[str, Any], error: str
) -> None:
    ((_, reason),) = await openstack.check_config(**(CONFIGURATION | config))
    assert error in reason


async def test_other_region_is_rejected(openstack: Plugin) -> None:
    error = await error_of(openstack.create(VOLUME, {"size": 1, "region": "RegionTwo"}))
    assert error == "no suitable endpoint could be found in the service catalog for region RegionTwo"


async def test_imported_server_has_only_what_nova_reports(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    resource_id, _ = await openstack.create(SERVER, inputs)
    response = await openstack.read(SERVER, resource_id, {})
    imported = decode(response.inputs)
    assert (
        response.id == resource_id and imported["flavorName"] == "m1.large" and imported["imageId"] == inputs["imageId"]
    )
    assert not {"configDrive", "userData"} & imported.keys() and without_marks(imported["networks"]) == [
        {"fixedIpV4": "10.20.0.11", "name": "network", "uuid": NETWORK}
    ]
    assert list((await openstack.diff(SERVER, decode(response.properties), inputs)).replaces) != []
    renamed = {**imported, "networks": [{}], "name": "other"}
    assert list((await openstack.diff(SERVER, decode(response.properties), renamed)).diffs) == [
        "forceDelete",
        "name",
        "stopBeforeDestroy",
    ]
    await openstack.update(SERVER, resource_id, decode(response.properties), renamed)
    assert "could not be found" in await error_of(openstack.read(SERVER, "nothing", {}))
