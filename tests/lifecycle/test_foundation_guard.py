"""A foundation cannot be deleted while a cluster uses its network."""

from collections.abc import Callable
from functools import partial

import httpx
import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Call
from talos_stacks.engine.plugin.resources.cluster import GuardResource
from talos_stacks.platforms.scaleway import network_users
from talos_stacks.platforms.scaleway.network_users import tags_for_stack
from tests.simulator.scaleway_api import answer_with

NETWORK = "fr-par/6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
FakeApi = Callable[[Callable[[httpx.Request], httpx.Response]], None]


@pytest.fixture
def fake_api(monkeypatch: pytest.MonkeyPatch) -> FakeApi:
    """Return a function that installs a fake Scaleway API handler."""
    return partial(answer_with, monkeypatch)


async def test_guard_names_stacks_with_tagged_addresses(fake_api: FakeApi) -> None:
    urls: list[httpx.URL] = []

    def handler(request: httpx.Request) -> httpx.Response:
        urls.append(request.url)
        addresses = [{"tags": list(tags_for_stack(stack))} for stack in ("shop", "blog", "shop")]
        return httpx.Response(200, json={"ips": addresses, "total_count": 3})

    fake_api(handler)
    with pytest.raises(OperationError) as caught:
        await network_users.require_unused_network(NETWORK, {"secretKey": "not-to-be-shown"})
    assert str(caught.value) == (
        f"private network {NETWORK} is still used by stack blog (1 address) and stack shop (2 addresses); nothing was"
        " deleted. If you no longer need that cluster and its data, run `talos-stacks destroy --stack blog` first"
    )
    (url,) = urls
    assert url.path == "/ipam/v1/regions/fr-par/ips"
    assert (url.params["private_network_id"], url.params["tags"]) == (NETWORK.partition("/")[2], "talos-stacks")


async def test_guard_allows_deleting_unused_network(fake_api: FakeApi) -> None:
    fake_api(lambda _: httpx.Response(200, json={"ips": [], "total_count": 0}))
    await network_users.require_unused_network(NETWORK, {"secretKey": "k"})


async def test_guard_records_a_recreated_gateway_but_cannot_be_deleted_while_in_use(fake_api: FakeApi) -> None:
    addresses = [{"tags": list(tags_for_stack("shop"))}]
    fake_api(lambda _: httpx.Response(200, json={"ips": addresses, "total_count": len(addresses)}))
    guard, call = GuardResource(), Call(lambda: None, lambda _: None, {"secretKey": "k"})  # type: ignore[arg-type,return-value]
    without, with_one = {"network": NETWORK}, {"network": NETWORK, "gateway": "fr-par-1/g"}
    assert guard.diff(with_one, without).diffs == ["gateway"] and not guard.diff(with_one, with_one).changes
    await guard.update(with_one, with_one | {"gateway": "fr-par-1/new"}, call)
    with pytest.raises(OperationError, match=r"private network .* is still used by stack shop"):
        await guard.delete(with_one, call)
    addresses.clear()
    await guard.delete(with_one, call)


async def test_guard_blocks_deletion_if_the_key_lacks_ipam_rights(fake_api: FakeApi) -> None:
    def handler(request: httpx.Request) -> httpx.Response:
        if request.url.params.get("project_id") == "project":
            return httpx.Response(403, json={"message": "insufficient permissions"})
        return httpx.Response(200, json={"ips": [], "total_count": 0})

    fake_api(handler)
    with pytest.raises(OperationError, match=r"^cannot check whether a cluster uses the foundation: Scaleway: insuff"):
        await network_users.require_unused_network(NETWORK, {"accessKey": "key@project", "secretKey": "k"})


async def test_guard_blocks_deletion_if_the_lookup_fails(fake_api: FakeApi) -> None:
    fake_api(lambda _: httpx.Response(403, json={"message": "insufficient permissions"}))
    with pytest.raises(OperationError, match=r"^cannot check whether a cluster uses the foundation: Scaleway: insuff"):
        await network_users.require_unused_network(NETWORK, {"secretKey": "k"})
