"""What a killed run has made at Scaleway is deleted there, and nothing else."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import httpx
import pytest

from talos_stacks.clients.scaleway import Client
from talos_stacks.pulumi_cli import orphans as leftovers
from talos_stacks.pulumi_cli.recover import Stack, cleared

TAGS = ["talos-stacks", "stack=staging"]
NETWORK, ON_RECORD = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01", "on-record"
IMAGE = {"name": "talos", "tags": TAGS, "zone": "fr-par-1"}
ADDRESS = {
    "address": "172.16.20.11",
    "region": "fr-par",
    "sources": [{"privateNetworkId": f"fr-par/{NETWORK}"}],
    "tags": TAGS,
}
KINDS: dict[str, tuple[Mapping[str, Any], str]] = {
    "ipam/ip:Ip": (ADDRESS, "/ipam/v1/regions/fr-par/ips"),
    "block/snapshot:Snapshot": (IMAGE, "/block/v1/zones/fr-par-1/snapshots"),
    "instance/image:Image": (IMAGE, "/instance/v1/zones/fr-par-1/images"),
}


class Killed(Stack):
    """A stack that has one image, address or snapshot on record."""

    def __init__(self) -> None:
        super().__init__(Path("pulumi"), "staging")

    def config(self, *options: str) -> dict[str, Any]:
        return {"talos-stacks:scalewaySecretKey": {"value": "not-to-be-shown"}} if "--show-secrets" in options else {}

    def deployment(self) -> dict[str, Any]:
        return {"resources": [{"id": f"fr-par-1/{ON_RECORD}"}]}


class Api:
    """Scaleway's, which has one thing of each sort that could be mistaken for what a run has left."""

    def __init__(self, path: str, wanted: Mapping[str, Any]) -> None:
        self.path, self.refuses = path, False
        self.deleted: list[str] = []
        told = {"address": f"{wanted['address']}/24"} if "address" in wanted else {"name": wanted["name"]}
        left = {"id": "left", "tags": TAGS, **told}
        self.there: list[dict[str, Any]] = [
            left,
            {**left, "id": ON_RECORD},
            {**left, "id": "of-others", "tags": ["talos-stacks", "stack=prod"]},
            {**left, "id": "of-people", "tags": []},
            {**left, "id": "another", **dict.fromkeys(told, "172.16.20.12/24")},
        ]

    def __call__(self, request: httpx.Request) -> httpx.Response:
        if self.refuses:
            return httpx.Response(403, json={"message": "insufficient permissions"})
        if request.method == "DELETE":
            self.deleted.append(request.url.path)
            return httpx.Response(204)
        assert request.url.path == self.path
        return httpx.Response(200, json={self.path.rpartition("/")[2]: self.there})


@pytest.fixture(params=KINDS)
def killed(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> tuple[Api, dict[str, Any]]:
    """What was being made when the run was killed, and the API that may have it."""
    inputs, path = KINDS[request.param]
    api = Api(path, inputs)

    def client(secret_key: str) -> Client:
        made = Client(secret_key)
        made._http = httpx.AsyncClient(transport=httpx.MockTransport(api), base_url="https://api.scaleway.com")
        return made

    monkeypatch.setattr(leftovers, "Client", client)
    kind = f"scaleway:{request.param}"
    return api, {"type": "creating", "resource": {"type": kind, "urn": f"urn::{kind}::it", "inputs": dict(inputs)}}


def test_what_was_made_and_is_not_on_record_is_deleted_and_nothing_else(killed: tuple[Api, dict[str, Any]]) -> None:
    api, operation = killed
    assert cleared(Killed(), operation)[1] == "  it existed at Scaleway, and is deleted there"
    assert api.deleted == [f"{api.path}/left"]
    api.there.clear()
    assert cleared(Killed(), operation)[1] == "  it does not exist at Scaleway"


def test_what_cannot_be_told_from_others_or_asked_for_is_left_to_people(killed: tuple[Api, dict[str, Any]]) -> None:
    api, operation = killed
    api.refuses = True
    assert cleared(Killed(), operation)[1] == (
        "  it may exist at Scaleway, and is not deleted there: Scaleway: insufficient permissions"
    )
    api.refuses = False
    operation["resource"]["inputs"]["tags"] = []
    assert cleared(Killed(), operation)[1].startswith("  it may exist without being in the state")
    assert api.deleted == []
