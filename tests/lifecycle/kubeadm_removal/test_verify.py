"""Checking that a kubeadm and a Talos API server accept each other's tokens and Secrets."""

from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, cast

import pytest

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.kubeadm_removal import successors
from talos_stacks.lifecycle.kubeadm_removal.successors import wait_until_interoperable
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef
from tests.clients.talos.polls import ONE_POLL

OLD, NEW = KubeadmMachine("master-1", "192.0.2.11"), NodeRef("cp-1", "192.0.2.31")


@dataclass
class Server:
    """A fake API server with its token issuer and its encryption key for Secrets."""

    issuer: str = "kubeadm"
    key: str = ""
    etcd: dict[str, str] = field(default_factory=dict)
    drops_reads: bool = False

    async def post(self, path: str, body: Any) -> dict[str, Any]:
        if path.endswith("/token"):
            return {"status": {"token": self.issuer}}
        if path.endswith("/tokenreviews"):
            return {"status": {"authenticated": body["spec"]["token"] == self.issuer}}
        if body["metadata"]["name"] in self.etcd:
            raise KubernetesError("it", 409, "already exists")
        self.etcd[body["metadata"]["name"]] = self.key
        return {}

    async def get(self, path: str) -> dict[str, Any]:
        if self.drops_reads:
            raise KubernetesError("it", None, "connection reset")
        if self.etcd[path.rpartition("/")[2]] not in ("", self.key):
            raise KubernetesError("it", 500, "unable to transform key: illegal base64 data")
        return {}

    async def delete(self, path: str) -> None:
        if self.etcd.pop(path.rpartition("/")[2], None) is None:
            raise KubernetesError("it", 404, "not found")


async def run_check(monkeypatch: pytest.MonkeyPatch, new: Server) -> dict[str, str]:
    """Check a new server against a kubeadm one, and return what is left in etcd."""
    servers = {OLD: Server(etcd=new.etcd), NEW: new}

    @asynccontextmanager
    async def opened(machine: NodeRef) -> Any:
        yield cast(Client, servers[machine])

    async def client(client_pool: ClientPool, machine: NodeRef) -> Any:
        return opened(machine)

    monkeypatch.setattr(successors, "_client", client)
    await wait_until_interoperable(OLD, NEW, cast(ClientPool, None), WaitOptions(timeout=60, backoff=ONE_POLL))
    return new.etcd


async def test_successful_check_leaves_no_secret_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await run_check(monkeypatch, Server()) == {}


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        (Server(issuer="https://endpoint"), "cp-1 rejects a service account token from master-1"),
        (Server(key="key2"), "master-1 cannot read a Secret written by cp-1: unable to transform key"),
    ],
)
async def test_mismatched_issuer_or_encryption_key_is_detected(
    monkeypatch: pytest.MonkeyPatch, new: Server, expected: str
) -> None:
    with pytest.raises(NotReady, match=expected):
        await run_check(monkeypatch, new)
    assert new.etcd == {}


async def test_secret_of_an_interrupted_check_is_replaced(monkeypatch):
    assert await run_check(monkeypatch, Server(etcd={"talos-stacks-trial": "key2"})) == {}


async def test_lost_connection_is_not_blamed_on_the_encryption_key(monkeypatch):
    with pytest.raises(NotReady, match="connection reset") as error:
        await run_check(monkeypatch, Server(drops_reads=True))
    assert "encryption" not in error.value.hint
