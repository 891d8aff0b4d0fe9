"""The parts of a foundation at the pretended Scaleway."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.scaleway import existing
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.scaleway.provider import Scaleway
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.simulator.fake_providers.values import decode
from tests.simulator.fake_providers.plugin import Plugin, served
from tests.simulator.fake_providers.proxmox import World, failing
from tests.simulator.fake_providers.test_scaleway import ADDRESS, CONFIGURATION, PRIVATE, Files, made

ID = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
NETWORK = f"nl-ams/{ID}"
INSTANCE, DATABASE = "scaleway:databases/instance:Instance", "scaleway:databases/database:Database"
USER, PRIVILEGE = "scaleway:databases/user:User", "scaleway:databases/privilege:Privilege"
SECRET, VERSION = "scaleway:secrets/secret:Secret", "scaleway:secrets/version:Version"
GOOD = "a-Password-of-2026"


@pytest.fixture
async def scaleway(tmp_path: Path, world: World) -> AsyncIterator[Plugin]:
    named = existing.below({"zone": "nl-ams-2", "network": {"id": ID, "subnet": "172.16.20.0/24"}})
    store = Store("scaleway", ("things",), tmp_path / "scaleway.json")
    async with served(Scaleway(Cloud(world, store, lambda: named, Files()))) as plugin:
        await plugin.configure(**CONFIGURATION)
        yield plugin


def instance(**changes: Any) -> dict[str, Any]:
    return {"nodeType": "DB-DEV-S", "privateNetwork": {"pnId": NETWORK, "enableIpam": True}} | changes


@pytest.mark.parametrize(
    ("changes", "told"),
    [
        ({"privateNetwork": None}, "privateNetwork: the lab knows instances with that endpoint alone"),
        ({"loadBalancer": {}}, "privateNetwork: the lab knows instances with that endpoint alone"),
        ({"privateNetwork": {"pnId": NETWORK}}, "privateNetwork: give ipNet or enableIpam"),
        ({"volumeSizeInGb": 20}, "volumeSizeInGb: is a multiple of 5, and not for lssd"),
        ({"volumeType": "sbs_5k", "volumeSizeInGb": 22}, "volumeSizeInGb: is a multiple of 5, and not for lssd"),
    ],
)
async def test_a_database_that_anybody_reaches_is_refused(scaleway: Plugin, changes: dict[str, Any], told: str) -> None:
    assert [reason for _, reason in (await scaleway.check(INSTANCE, instance(**changes)))[1]] == [told]


async def test_a_database_has_an_address_that_nothing_else_gets(scaleway: Plugin) -> None:
    inputs = instance()
    _, state = await scaleway.create(INSTANCE, inputs)
    address = state["privateNetwork"]["ip"]
    assert list((await scaleway.diff(INSTANCE, state, inputs)).diffs) == []
    reserved = {"address": address, "sources": [{"privateNetworkId": NETWORK}]}
    assert await failing(scaleway.create(ADDRESS, reserved)) == f"address {address} is already booked"
    wanted = instance(privateNetwork={"pnId": NETWORK, "ipNet": f"{address}/24"})
    assert await failing(scaleway.create(INSTANCE, wanted)) == f"address {address} is already booked"


async def test_a_user_has_a_password_with_one_of_each_kind_and_may_do_nothing_alone(scaleway: Plugin) -> None:
    database = {"instanceId": await made(scaleway, INSTANCE, **instance()), "name": "app"}
    for password in ("Sh0rt!", "no-digit-And-long", "n0-capital-and-long", "N0specialAndLong"):
        assert "password does not respect" in await failing(scaleway.create(USER, database | {"password": password}))
    await made(scaleway, USER, **database, password=GOOD)
    privilege = {"instanceId": database["instanceId"], "databaseName": "app", "userName": "app", "permission": "all"}
    assert await failing(scaleway.create(PRIVILEGE, privilege)) == "database app could not be found"
    await made(scaleway, DATABASE, **database)
    assert await failing(scaleway.create(DATABASE, database)) == "database app already exists"
    await made(scaleway, PRIVILEGE, **privilege)


async def test_other_data_is_another_version_of_a_secret(scaleway: Plugin) -> None:
    inputs = {"secretId": await made(scaleway, SECRET, name="password"), "data": GOOD}
    _, first = await scaleway.create(VERSION, inputs)
    assert list((await scaleway.diff(VERSION, first, inputs | {"data": "another"})).replaces) == ["data"]
    _, second = await scaleway.create(VERSION, inputs | {"data": "another"})
    assert (first["revision"], second["revision"]) == ("1", "2")
    failures = (await scaleway.check(VERSION, {"secretId": "a", "dataWo": "b", "dataWoVersion": 1}))[1]
    assert [reason for _, reason in failures] == ["data: the lab knows versions with it"]


async def test_what_the_stack_file_names_tells_of_itself(scaleway: Plugin) -> None:
    found = decode((await scaleway.read(PRIVATE, NETWORK, {})).properties)
    assert found["ipv4Subnet"] == {"subnet": "172.16.20.0/24"}
    assert "could not be found" in await failing(scaleway.read(PRIVATE, "nl-ams/another", {}))
