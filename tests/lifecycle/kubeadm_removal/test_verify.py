"""Two API servers of one cluster that do not serve alike: which of them, and why, is said."""

from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, cast

import pytest

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.kubeadm_removal import verify as proof
from talos_stacks.lifecycle.kubeadm_removal.verify import serves_alike
from talos_stacks.lifecycle.node.spec import KubeadmMachine, Machine
from tests.clients.talos.test_conditions import ONE_LOOK

OLD, NEW = KubeadmMachine("master-1", "192.0.2.11"), Machine("cp-1", "192.0.2.31")


@dataclass
class Server:
    """An API server: whose tokens it gives and takes, and the key that it encrypts with, and reads."""

    issuer: str = "kubeadm"
    key: str = ""
    etcd: dict[str, str] = field(default_factory=dict)

    async def post(self, path: str, body: Any) -> dict[str, Any]:
        if path.endswith("/token"):
            return {"status": {"token": self.issuer}}
        if path.endswith("/tokenreviews"):
            return {"status": {"authenticated": body["spec"]["token"] == self.issuer}}
        self.etcd[body["metadata"]["name"]] = self.key
        return {}

    async def get(self, path: str) -> dict[str, Any]:
        if self.etcd[path.rpartition("/")[2]] not in ("", self.key):
            raise KubernetesError("it", 500, "unable to transform key: illegal base64 data")
        return {}

    async def delete(self, path: str) -> None:
        if self.etcd.pop(path.rpartition("/")[2], None) is None:
            raise KubernetesError("it", 404, "not found")


async def tried(monkeypatch: pytest.MonkeyPatch, new: Server) -> dict[str, str]:
    """Try a new server beside one of kubeadm's, and return what is left in etcd."""
    servers = {OLD: Server(etcd=new.etcd), NEW: new}

    @asynccontextmanager
    async def lent(machine: Machine) -> Any:
        yield cast(Client, servers[machine])

    async def client(fleet: Fleet, machine: Machine) -> Any:
        return lent(machine)

    monkeypatch.setattr(proof, "_client", client)
    await serves_alike(OLD, NEW, cast(Fleet, None), Patience(timeout=60, pace=ONE_LOOK))
    return new.etcd


async def test_servers_that_serve_alike_leave_no_trace(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await tried(monkeypatch, Server()) == {}


@pytest.mark.parametrize(
    ("new", "said"),
    [
        (Server(issuer="https://endpoint"), "a service account's token of master-1 is refused by cp-1"),
        (Server(key="key2"), "a Secret that cp-1 writes cannot be read by master-1: unable to transform key"),
    ],
)
async def test_what_would_break_later_is_found_before_anybody_goes(
    monkeypatch: pytest.MonkeyPatch, new: Server, said: str
) -> None:
    with pytest.raises(NotReady, match=said):
        await tried(monkeypatch, new)
    assert new.etcd == {}
