"""The pretended OpenStack refuses what the real one refuses, and its servers are machines."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.openstack import existing
from talos_stacks.simulator.fake_providers.openstack.cloud import LIMITS, Cloud
from talos_stacks.simulator.fake_providers.openstack.provider import Openstack
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import decode
from tests.simulator.fake_providers.plugin import Plugin, served
from tests.simulator.fake_providers.proxmox import SCHEMATIC, World, failing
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
async def openstack(tmp_path: Path, world: World) -> AsyncIterator[Plugin]:
    store = Store("openstack", ("things",), tmp_path / "openstack.json")
    named = existing.of(valid("openstack-every-key"))
    async with served(Openstack(Cloud(world, store, lambda: named))) as plugin:
        await plugin.configure(**CONFIGURATION)
        yield plugin


def port(address: str = "10.20.0.11") -> dict[str, Any]:
    return {"name": "cp-01", "networkId": NETWORK, "fixedIps": [{"subnetId": SUBNET, "ipAddress": address}]}


def image(factory: str, form: str = "qcow2", **changes: Any) -> dict[str, Any]:
    url = f"{factory}/image/{SCHEMATIC}/v1.13.9/openstack-amd64.{form}"
    return {"name": "talos", "containerFormat": "bare", "diskFormat": "qcow2", "imageSourceUrl": url} | changes


async def server(openstack: Plugin, factory: str, address: str = "10.20.0.11", **changes: Any) -> dict[str, Any]:
    """Make an image and a port; return the inputs of a server with both."""
    made, _ = await openstack.create(IMAGE, image(factory))
    on, _ = await openstack.create(PORT, port(address))
    waiting = {"configDrive": True, "userData": "#cloud-config"}
    return {"name": "cp-01", "flavorName": "m1.large", "imageId": made, "networks": [{"port": on}]} | waiting | changes


async def test_a_server_is_a_machine_at_the_address_of_its_port(openstack: Plugin, world: World, factory: str) -> None:
    inputs = await server(openstack, factory)
    assert (await openstack.check(SERVER, inputs))[1] == []
    identity, state = await openstack.create(SERVER, inputs)
    made = {key: world.hardware[key] for key in ("uuid", "address", "platform", "schematic", "talos_version")}
    assert made == {
        "uuid": identity,
        "address": "10.20.0.11",
        "platform": "openstack",
        "schematic": SCHEMATIC,
        "talos_version": "v1.13.9",
    }
    assert list((await openstack.diff(SERVER, state, inputs)).diffs) == []
    await openstack.delete(SERVER, identity, state)
    assert world.asked[-1] == ("delete", identity)


async def test_talos_finds_its_address_on_a_config_drive_with_user_data_alone(
    openstack: Plugin, world: World, factory: str
) -> None:
    inputs = await server(openstack, factory)
    del inputs["userData"]
    await openstack.create(SERVER, inputs)
    assert not world.asked
    assert "without user data on a config drive Talos asks the metadata service" in openstack.warnings[0]


async def test_another_image_is_an_update_that_wipes_the_server(openstack: Plugin, world: World, factory: str) -> None:
    inputs = await server(openstack, factory)
    identity, state = await openstack.create(SERVER, inputs)
    other, _ = await openstack.create(IMAGE, image(factory))
    assert list((await openstack.diff(SERVER, state, inputs | {"imageId": other})).replaces) == []
    await openstack.update(SERVER, identity, state, inputs | {"imageId": other})
    assert [asked[0] for asked in world.asked] == ["create", "delete", "create"]
    assert "is rebuilt from another image: everything on its disk is lost" in openstack.warnings[0]


async def test_another_flavor_reboots_and_another_place_replaces(openstack: Plugin, world: World, factory: str) -> None:
    inputs = await server(openstack, factory)
    identity, state = await openstack.create(SERVER, inputs)
    await openstack.update(SERVER, identity, state, inputs | {"flavorName": "m1.xlarge"})
    assert world.asked[-1] == ("power", identity, "cycle")
    assert list((await openstack.diff(SERVER, state, inputs | {"availabilityZone": "az2"})).replaces) == [
        "availabilityZone"
    ]


async def test_a_port_is_used_once(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    identity, state = await openstack.create(SERVER, inputs)
    assert "is still in use by server cp-01" in await failing(openstack.create(SERVER, inputs | {"name": "other"}))
    await openstack.delete(SERVER, identity, state)
    await openstack.create(SERVER, inputs | {"name": "other"})


async def test_what_something_needs_is_not_deleted(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    device = {"sourceType": "image", "destinationType": "volume", "uuid": inputs.pop("imageId"), "volumeSize": 40}
    await openstack.create(SERVER, inputs | {"blockDevices": [device]})
    region = {"region": "RegionOne"}
    assert "is in use by server cp-01" in await failing(openstack.delete(IMAGE, device["uuid"], region))
    assert "is in use by server cp-01" in await failing(openstack.delete(PORT, inputs["networks"][0]["port"], region))


@pytest.mark.parametrize(
    ("address", "told"),
    [
        ("10.21.0.11", "is not a valid IP for the specified subnet (10.20.0.0/24)"),
        ("10.20.0.255", "is not a valid IP for the specified subnet"),
        ("10.20.0.21", "the IP address 10.20.0.21 is in use by port worker-01"),
    ],
)
async def test_an_address_is_free_and_in_the_subnet(openstack: Plugin, address: str, told: str) -> None:
    assert told in await failing(openstack.create(PORT, port(address)))


async def test_hosts_and_quota_end_where_the_lab_says(
    openstack: Plugin, factory: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(LIMITS, "hosts=1,server=2")
    strict, _ = await openstack.create(GROUP, {"name": "cp", "policies": "anti-affinity"})
    soft, _ = await openstack.create(GROUP, {"name": "worker", "policies": "soft-anti-affinity"})
    inputs = [await server(openstack, factory, f"10.20.0.1{number}") for number in range(1, 4)]
    together: dict[str, Any] = {"schedulerHints": [{"group": strict}]}
    await openstack.create(SERVER, inputs[0] | together)
    assert "no valid host was found" in await failing(openstack.create(SERVER, inputs[1] | together))
    await openstack.create(SERVER, inputs[1] | {"schedulerHints": [{"group": soft}]})
    told = await failing(openstack.create(SERVER, inputs[2]))
    assert told == "quota exceeded for server: requested 1, but already used 2 of 2"


async def test_user_data_has_a_limit_after_its_encoding(openstack: Plugin) -> None:
    inputs = {"name": "cp-01", "flavorName": "m1.large", "imageId": "x", "networks": [{"port": "y"}]}
    assert (await openstack.check(SERVER, inputs | {"userData": "a" * 49149}))[1] == []
    _, failures = await openstack.check(SERVER, inputs | {"userData": "a" * 49150})
    assert failures == [("userData", "userData: is too long; Nova takes 65535 bytes of base64")]


async def test_an_image_is_what_its_format_says_and_no_archive(openstack: Plugin, factory: str) -> None:
    _, failures = await openstack.check(IMAGE, image(factory, "raw.xz"))
    assert failures == [("imageSourceUrl", "imageSourceUrl: is an archive, which no server boots")]
    told = await failing(openstack.create(IMAGE, image(factory, diskFormat="raw")))
    assert told.endswith("the file does not begin like a raw image")


async def test_a_volume_is_at_one_server_and_grows_there(openstack: Plugin, factory: str) -> None:
    at, _ = await openstack.create(SERVER, await server(openstack, factory))
    wanted = {"name": "data", "size": 100, "enableOnlineResize": True}
    volume, state = await openstack.create(VOLUME, wanted)
    await openstack.create(ATTACH, {"instanceId": at, "volumeId": volume})
    assert "is already attached" in await failing(openstack.create(ATTACH, {"instanceId": at, "volumeId": volume}))
    assert (await openstack.update(VOLUME, volume, state, wanted | {"size": 200}))["size"] == 200
    told = await failing(openstack.update(VOLUME, volume, state, wanted | {"size": 50}))
    assert told == "new size for extend must be greater than current size (200 GiB)"


@pytest.mark.parametrize(
    ("given", "told"),
    [
        ({"cloud": "prod"}, "there is no clouds.yaml in the lab"),
        ({"authUrl": None}, "one of 'auth_url' or 'cloud' must be specified"),
        ({"applicationCredentialSecret": None}, "give either an application credential with its secret"),
        ({"userName": "a", "password": "b", "tenantName": "c"}, "give either an application credential"),
    ],
)
async def test_a_configuration_says_who_asks_once(openstack: Plugin, given: dict[str, Any], told: str) -> None:
    ((_, reason),) = await openstack.check_config(**(CONFIGURATION | given))
    assert told in reason


async def test_another_region_is_not_there(openstack: Plugin) -> None:
    told = await failing(openstack.create(VOLUME, {"size": 1, "region": "RegionTwo"}))
    assert told == "no suitable endpoint could be found in the service catalog for region RegionTwo"


async def test_a_server_that_is_imported_tells_what_nova_knows(openstack: Plugin, factory: str) -> None:
    inputs = await server(openstack, factory)
    identity, _ = await openstack.create(SERVER, inputs)
    found = await openstack.read(SERVER, identity, {})
    told = decode(found.inputs)
    assert found.id == identity and told["flavorName"] == "m1.large" and told["imageId"] == inputs["imageId"]
    assert not {"configDrive", "userData"} & told.keys() and told["networks"] == [{"fixedIpV4": "10.20.0.11"}]
    assert list((await openstack.diff(SERVER, decode(found.properties), inputs)).replaces) != []
    kept = {**told, "networks": [{}], "name": "other"}
    assert list((await openstack.diff(SERVER, decode(found.properties), kept)).diffs) == ["name"]
    await openstack.update(SERVER, identity, decode(found.properties), kept)
    assert "could not be found" in await failing(openstack.read(SERVER, "nothing", {}))
