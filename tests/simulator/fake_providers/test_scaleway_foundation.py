"""The foundation's resources in the fake Scaleway provider."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.scaleway import cloud
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.scaleway.provider import Scaleway
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import decode
from tests.simulator.fake_providers.plugin import Plugin, serve
from tests.simulator.fake_providers.proxmox import FakeMachines, error_of
from tests.simulator.fake_providers.scaleway import ADDRESS, CONFIGURATION, PRIVATE, MemoryStorage, create

ID = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
NETWORK = f"nl-ams/{ID}"
INSTANCE, DATABASE = "scaleway:databases/instance:Instance", "scaleway:databases/database:Database"
USER, PRIVILEGE = "scaleway:databases/user:User", "scaleway:databases/privilege:Privilege"
SECRET, VERSION = "scaleway:secrets/secret:Secret", "scaleway:secrets/version:Version"
PASSWORD = "a-Password-of-2026"


@pytest.fixture
async def scaleway(tmp_path: Path, machines: FakeMachines) -> AsyncIterator[Plugin]:
    preexisting = cloud.from_foundation({"zone": "nl-ams-2", "network": {"id": ID, "subnet": "172.16.20.0/24"}})
    store = Store("scaleway", ("things",), tmp_path / "scaleway.json")
    async with serve(Scaleway(Cloud(machines, store, lambda: preexisting, MemoryStorage()))) as plugin:
        await plugin.configure(**CONFIGURATION)
        yield plugin


def instance(**changes: Any) -> dict[str, Any]:
    return {"nodeType": "DB-DEV-S", "privateNetwork": {"pnId": NETWORK, "enableIpam": True}} | changes


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"privateNetwork": None}, "privateNetwork: the lab only simulates a private endpoint"),
        ({"loadBalancer": {}}, "privateNetwork: the lab only simulates a private endpoint"),
        ({"privateNetwork": {"pnId": NETWORK}}, "privateNetwork: set either ipNet or enableIpam"),
        ({"volumeSizeInGb": 20}, "volumeSizeInGb: must be a multiple of 5, and unset for lssd"),
        ({"volumeType": "sbs_5k", "volumeSizeInGb": 22}, "volumeSizeInGb: must be a multiple of 5, and unset for lssd"),
    ],
)
async def test_public_or_invalid_database_is_rejected(scaleway: Plugin, changes: dict[str, Any], error: str) -> None:
    assert [reason for _, reason in (await scaleway.check(INSTANCE, instance(**changes)))[1]] == [error]


async def test_database_books_the_lowest_free_address(scaleway: Plugin) -> None:
    inputs = instance()
    _, state = await scaleway.create(INSTANCE, inputs)
    address = state["privateNetwork"]["ip"]
    assert address == "172.16.20.2"
    assert list((await scaleway.diff(INSTANCE, state, inputs)).diffs) == []
    reserved = {"address": address, "sources": [{"privateNetworkId": NETWORK}]}
    assert await error_of(scaleway.create(ADDRESS, reserved)) == f"address {address} is already booked"
    same_address = instance(privateNetwork={"pnId": NETWORK, "ipNet": f"{address}/24"})
    assert await error_of(scaleway.create(INSTANCE, same_address)) == f"address {address} is already booked"


async def test_user_needs_strong_password_and_privilege_needs_database(scaleway: Plugin) -> None:
    database = {"instanceId": await create(scaleway, INSTANCE, **instance()), "name": "app"}
    for password in ("Sh0rt!", "no-digit-And-long", "n0-capital-and-long", "N0specialAndLong"):
        assert "password does not respect" in await error_of(scaleway.create(USER, database | {"password": password}))
    await create(scaleway, USER, **database, password=PASSWORD)
    privilege = {"instanceId": database["instanceId"], "databaseName": "app", "userName": "app", "permission": "all"}
    assert await error_of(scaleway.create(PRIVILEGE, privilege)) == "database app could not be found"
    await create(scaleway, DATABASE, **database)
    assert await error_of(scaleway.create(DATABASE, database)) == "database app already exists"
    await create(scaleway, PRIVILEGE, **privilege)


async def test_changed_secret_data_creates_a_new_version(scaleway: Plugin) -> None:
    inputs = {"secretId": await create(scaleway, SECRET, name="password"), "data": PASSWORD}
    _, first = await scaleway.create(VERSION, inputs)
    assert list((await scaleway.diff(VERSION, first, inputs | {"data": "another"})).replaces) == ["data"]
    _, second = await scaleway.create(VERSION, inputs | {"data": "another"})
    assert (first["revision"], second["revision"]) == ("1", "2")
    failures = (await scaleway.check(VERSION, {"secretId": "a", "dataWo": "b", "dataWoVersion": 1}))[1]
    assert [reason for _, reason in failures] == ["data: required in the lab"]


async def test_network_named_in_the_stack_file_can_be_imported(scaleway: Plugin) -> None:
    imported = decode((await scaleway.read(PRIVATE, NETWORK, {})).properties)
    assert imported["ipv4Subnet"] == {"subnet": "172.16.20.0/24"}
    assert "could not be found" in await error_of(scaleway.read(PRIVATE, "nl-ams/another", {}))
