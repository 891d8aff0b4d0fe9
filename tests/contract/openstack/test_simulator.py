"""The simulator's OpenStack API returns the status codes and shapes of the real services."""

import asyncio
import contextlib
import json
from typing import Any
from urllib.parse import urlsplit

import pytest

from talos_stacks.simulator.cloud.openstack.api import Api, build_services
from talos_stacks.simulator.fake_providers.cloud import Inventory
from talos_stacks.simulator.machine.http import Request, Response
from tests.contract.openstack.recordings import NAMES, Call, is_login, load
from tests.lifecycle.kubeadm_removal.support import OldMachine

SERVICES = {5000: "", 8774: "/compute", 9696: "/network", 9876: "/load-balancer"}
"""The simulator's path prefix for each recorded port."""
NOT_SIMULATED = {
    *("login-unknown-credential", "login-wrong-password", "login-wrong-project", "login-wrong-secret"),
    *("leave-pool-as-reader", "stop-as-reader"),
    "login-wrong-region",  # has no requests
}
"""The lab accepts any complete credentials, and has no roles."""
STATE_VALUES = {"status", "OS-EXT-STS:vm_state", "OS-EXT-STS:task_state", "provisioning_status", "device_id"}


def inventory_of(name: str, calls: list[Call]) -> Inventory:
    """Return the resources that a recording's first successful response shows."""
    call = next((call for call in calls if call["status"] == 200), {"answer": {}})
    answer, inventory = call["answer"], Inventory()
    if server := answer.get("server"):
        addresses = [entry["addr"] for entries in server["addresses"].values() for entry in entries]
        inventory |= {address: {"kind": "port", "address": address, "uses": []} for address in addresses}
        state = None if server["status"] == "ACTIVE" else server["OS-EXT-STS:vm_state"]
        inventory[server["id"]] = {"kind": "server", "uses": addresses, "vm_state": state, "locked": "locked" in name}
    for port in answer.get("ports", ()):
        (fixed,), owner = port["fixed_ips"], port["device_id"]
        creator = owner if "made-by-nova" in name else None
        address, uses = fixed["ip_address"], [fixed["subnet_id"]]
        inventory[port["id"]] = {"kind": "port", "address": address, "uses": uses, "made_with": creator}
        state = "shelved_offloaded" if "shelved" in name else None
        inventory[owner] = {"kind": "server", "uses": [port["id"]], "vm_state": state, "locked": "locked" in name}
    for member in answer.get("members", ()):
        pool = urlsplit(call["url"]).path.split("/")[-2]
        inventory[pool] = {"kind": "pool", "uses": []}
        inventory[member["id"]] = {"kind": "member", "uses": [pool], "member": [pool, member["address"], 6443]}
    return inventory


def assert_subset(simulated: Any, real: Any, key: str = "") -> None:
    """Require that the simulator sends only keys that the real service sends, with the same types and states."""
    assert type(simulated) is type(real), key
    if key == "addresses":  # by network name
        assert_subset([*simulated.values()], [*real.values()])
    elif isinstance(real, dict):
        assert set(simulated) <= set(real), key
        for name, value in simulated.items():
            assert_subset(value, real[name], name)
    elif isinstance(real, list):
        for pair in zip(simulated, real, strict=key not in {"catalog", "endpoints"}):
            assert_subset(*pair)
    elif key in STATE_VALUES:
        assert simulated == real, key


@pytest.mark.parametrize("name", sorted(set(NAMES) - NOT_SIMULATED))
async def test_simulator_responds_like_the_real_services(name: str) -> None:
    calls, machine, may_stop = load(name)["calls"], OldMachine(), asyncio.Event()
    inventory = inventory_of(name, calls)
    servers = {key: machine for key, entry in inventory.items() if entry["kind"] == "server"}

    async def stop(machine_name: str) -> None:
        await may_stop.wait()
        await machine.stop(machine_name)

    api = Api(
        "https://127.0.0.1", "RegionOne", build_services(servers, stop, lambda: contextlib.nullcontext(inventory))
    )

    async def send(call: Call, token: str) -> Response:
        url = urlsplit(call["url"])
        path = SERVICES[url.port] + url.path + (f"?{url.query}" if url.query else "")
        return await api.answer(
            Request(call["method"], path, {"x-auth-token": token}, json.dumps(call["body"]).encode())
        )

    token = (await send(load("login-password")["calls"][0], "")).headers["x-subject-token"]
    for call in calls:
        if "SHUTOFF" in json.dumps(call["answer"]):
            may_stop.set()
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
        response = await send(call, "expired" if call["status"] == 401 else token)
        assert response.status == call["status"], call["url"]
        if call["status"] >= 400:
            assert response.json() == call["answer"]
        else:
            assert_subset(response.json() if response.body else "", call["answer"])
        assert is_login(call) == ("x-subject-token" in response.headers)


@pytest.mark.parametrize(("service", "path"), [("compute", "v2.1/limits"), ("block-storage", "limits")])
def test_simulator_answers_the_quota_check_without_a_limit(service: str, path: str) -> None:
    services = build_services({}, OldMachine().stop, lambda: contextlib.nullcontext({}))
    assert services[service]("GET", path, None).json()["limits"]["absolute"] == {}
