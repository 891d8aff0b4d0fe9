"""Recovery deletes the OpenStack server or port that an interrupted update orphaned, and no others."""

from pathlib import Path

import httpx
import pytest

from talos_stacks.clients.openstack import Session
from talos_stacks.engine.pending_operations import clean_up_operation
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.openstack import orphans

PROVIDER = {
    "urn": "urn::openstack",
    "id": "provider",
    "inputs": {"authUrl": "https://cloud.example.net/v3", "region": "RegionOne", "applicationCredentialId": "id"},
}
SERVER = "compute/instance:Instance", {"name": "cp", "schedulerHints": [{"group": "group"}]}
PORT = "networking/port:Port", {"name": "cp", "securityGroupIds": ["group"]}


class InterruptedStack(PulumiStack):
    def config(self, *options):
        return {"talos-stacks:openstackSecret": {"value": "not-to-be-shown"}}

    def deployment(self):
        return {"resources": [PROVIDER, *({"urn": f"urn::{name}", "id": name} for name in ("group", "in-state"))]}


class FakeApi:
    """One orphan of each kind, among look-alikes. A deleted server stays visible for one more query."""

    def __init__(self):
        self.deleted, self.may_delete = [], True
        self.servers = {"orphan": "cp", "in-state": "cp", "other-name": "worker"}
        port = {"security_groups": ["group"], "device_id": ""}
        self.ports = [
            {**port, "id": "orphan"},
            {**port, "id": "in-state"},
            {**port, "id": "attached", "device_id": "server"},
            {**port, "id": "other-stack", "security_groups": ["other"]},
        ]

    async def call(self, service, method, path, headers=None):
        last = path.rpartition("/")[2]
        if method == "DELETE":
            self.deleted += [last] if self.may_delete else []
            return httpx.Response(204 if self.may_delete else 403, json={"forbidden": {"message": "not allowed"}})
        if path == "/os-server-groups/group":
            return httpx.Response(200, json={"server_group": {"members": list(self.servers)}})
        if path == "/v2.0/ports?name=cp":
            return httpx.Response(200, json={"ports": self.ports})
        name = self.servers.pop(last, None) if last in self.deleted else self.servers[last]
        return httpx.Response(200 if name else 404, json={"server": {"id": last, "name": name, "status": "BUILD"}})


@pytest.fixture
def api(monkeypatch):
    api = FakeApi()
    monkeypatch.setattr(Session, "call", api.call)
    monkeypatch.setattr(orphans, "_POLL_INTERVAL", 0)
    return api


def outcome(kind, inputs):
    resource = {"type": f"openstack:{kind}", "urn": "urn::cp", "provider": "urn::openstack::provider", "inputs": inputs}
    stack = InterruptedStack(Path("pulumi"), "prod")
    return clean_up_operation(stack, {"type": "creating", "resource": resource})[1].strip()


@pytest.mark.parametrize("pending", [SERVER, PORT], ids=["server", "port"])
def test_only_the_orphan_is_deleted(api, pending):
    assert outcome(*pending) == "it existed in OpenStack and was deleted"
    assert api.deleted == ["orphan"]


def test_recovery_waits_until_the_server_is_gone(api):
    outcome(*SERVER)
    assert "orphan" not in api.servers
    assert outcome(*SERVER) == "it does not exist in OpenStack"


def test_nothing_is_deleted_from_a_foreign_group(api):
    assert outcome(PORT[0], {"name": "cp", "securityGroupIds": ["other"]}).startswith("it may exist without being")
    assert api.deleted == []


def test_rejected_deletion_is_reported_with_its_reason(api):
    api.may_delete = False
    assert outcome(*SERVER).endswith("could not be deleted: OpenStack failed to delete the server: not allowed")
