"""Recovery deletes the Scaleway resources that an interrupted update orphaned, and no others."""

from collections.abc import Mapping
from typing import Any

import httpx
import pytest

from talos_stacks.engine.pending_operations import clean_up_operation
from tests.engine.recovery.interrupted import IN_STATE, NETWORK, TAGS, InterruptedStack
from tests.simulator.scaleway_api import answer_with

IMAGE = {"name": "talos", "projectId": "project", "tags": TAGS, "zone": "fr-par-1"}
ADDRESS = {
    "address": "172.16.20.11",
    "projectId": "project",
    "region": "fr-par",
    "sources": [{"privateNetworkId": f"fr-par/{NETWORK}"}],
    "tags": TAGS,
}
KINDS: dict[str, tuple[Mapping[str, Any], str]] = {
    "ipam/ip:Ip": (ADDRESS, "/ipam/v1/regions/fr-par/ips"),
    "block/snapshot:Snapshot": (IMAGE, "/block/v1/zones/fr-par-1/snapshots"),
    "block/volume:Volume": (IMAGE, "/block/v1/zones/fr-par-1/volumes"),
    "instance/image:Image": (IMAGE, "/instance/v1/zones/fr-par-1/images"),
}


class FakeApi:
    """A fake Scaleway API with one orphan, and one look-alike of each kind that must not be deleted."""

    def __init__(self, path: str, inputs: Mapping[str, Any]) -> None:
        self.path, self.forbidden = path, False
        self.deleted: list[str] = []
        identity = {"address": f"{inputs['address']}/24"} if "address" in inputs else {"name": inputs["name"]}
        orphan = {"id": "left", "tags": TAGS, **identity}
        self.resources: list[dict[str, Any]] = [
            orphan,
            {**orphan, "id": IN_STATE},
            {**orphan, "id": "of-others", "tags": ["talos-stacks", "stack=prod"]},
            {**orphan, "id": "of-people", "tags": []},
            {**orphan, "id": "attached", "status": "in_use"},
            {**orphan, "id": "another", **dict.fromkeys(identity, "172.16.20.12/24")},
        ]

    def __call__(self, request: httpx.Request) -> httpx.Response:
        if self.forbidden:
            return httpx.Response(403, json={"message": "insufficient permissions"})
        if request.method == "DELETE":
            self.deleted.append(request.url.path)
            return httpx.Response(204)
        assert request.url.path == self.path
        assert request.url.params["project" if self.path.startswith("/instance") else "project_id"] == "project"
        return httpx.Response(200, json={self.path.rpartition("/")[2]: self.resources})


@pytest.fixture(params=KINDS)
def interrupted(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> tuple[FakeApi, dict[str, Any]]:
    """Return the fake API and a pending create operation."""
    inputs, path = KINDS[request.param]
    api = FakeApi(path, inputs)
    answer_with(monkeypatch, api)
    kind = f"scaleway:{request.param}"
    return api, {"type": "creating", "resource": {"type": kind, "urn": f"urn::{kind}::it", "inputs": dict(inputs)}}


def test_only_the_orphan_is_deleted(interrupted: tuple[FakeApi, dict[str, Any]]) -> None:
    api, operation = interrupted
    assert clean_up_operation(InterruptedStack(), operation)[1] == "  it existed at Scaleway and was deleted"
    assert api.deleted == [f"{api.path}/left"]
    api.resources.clear()
    assert clean_up_operation(InterruptedStack(), operation)[1] == "  it does not exist at Scaleway"


def test_unidentifiable_or_inaccessible_orphan_is_only_reported(interrupted: tuple[FakeApi, dict[str, Any]]) -> None:
    api, operation = interrupted
    api.forbidden = True
    assert clean_up_operation(InterruptedStack(), operation)[1] == (
        "  it may exist at Scaleway and could not be deleted: Scaleway: insufficient permissions"
    )
    api.forbidden = False
    operation["resource"]["inputs"]["tags"] = []
    assert clean_up_operation(InterruptedStack(), operation)[1].startswith("  it may exist without being in the state")
    assert api.deleted == []
