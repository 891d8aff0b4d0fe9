"""The control plane of a kubeadm cluster, asked as one of Talos's: its etcd answers, where a machine API would."""

import asyncio
import base64
import json
import ssl
from collections.abc import AsyncIterator, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.talos import https
from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import Code, TalosError
from talos_stacks.clients.talos.models import EtcdMember, EtcdStatus, Service

PORT = 2379


class StackedEtcd(Client):
    """A client of etcd's own API; every method raises TalosError. What else Talos offers, this machine does not answer.

    ``credentials`` have the access to a kubeadm cluster.
    """

    def __init__(self, address: str, credentials: Credentials, *, port: int, name: str, timeout: float) -> None:
        """Connect to nothing yet; raises CredentialsError. ``port`` is that of the machine API, which it has not."""
        super().__init__(address, credentials, port=port, name=name, timeout=timeout)
        self._etcd = credentials.access.etcd_client

    async def services(self) -> dict[str, Service]:
        """Say of etcd whether it runs."""
        status = await self.etcd_status()
        return {"etcd": Service("etcd", "Running", healthy=bool(status.leader), message="")}

    async def etcd_members(self, *, local: bool = False) -> tuple[EtcdMember, ...]:
        """Ask for the members."""
        answer = await self._call("cluster/member/list", {"linearizable": not local})
        return tuple(_member(each) for each in answer.get("members", ()))

    async def etcd_status(self) -> EtcdStatus:
        """Ask the member how it is."""
        return _status(await self._call("maintenance/status"))

    async def forfeit_leadership(self) -> None:
        """Let another voter lead, where this member does."""
        status = await self.etcd_status()
        others = [each for each in await self.etcd_members(local=True) if each.id != status.member_id]
        voters = [each for each in others if not each.is_learner]
        if voters and status.leader == status.member_id:
            await self._call("maintenance/transfer-leadership", {"targetID": str(voters[-1].id)})

    async def remove_member(self, member: int) -> None:
        """Take a member out of etcd by its id; NOT_FOUND where there is none."""
        await self._call("cluster/member/remove", {"ID": str(member)})

    async def etcd_snapshot(self, *, timeout: float = 60.0) -> AsyncIterator[bytes]:
        """Stream a snapshot of etcd, which holds every secret of the cluster. ``timeout`` is for each piece."""
        with _Errors(self._name):
            path = "/v3/maintenance/snapshot"
            async with https.asking(self.address, PORT, self._etcd, path, method="POST", body=b"{}") as answer:
                status = (await asyncio.wait_for(answer.readline(), timeout)).split()[1:2]
                if status != [b"200"]:
                    raise TalosError(self._name, Code.INTERNAL, f"etcd gives no snapshot: HTTP status {status}")
                await answer.readuntil(b"\r\n\r\n")
                while line := await asyncio.wait_for(answer.readline(), timeout):
                    part = json.loads(line)
                    if "result" not in part:
                        raise _refusal(self._name, part.get("error") or {})
                    yield base64.b64decode(part["result"].get("blob", ""))

    async def _call(self, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        content = json.dumps(body or {}).encode()
        with _Errors(self._name):
            async with asyncio.timeout(self._timeout):
                answer = await https.ask(self.address, PORT, self._etcd, f"/v3/{path}", method="POST", body=content)
            found: dict[str, Any] = json.loads(answer.body)
        if answer.status != HTTPStatus.OK:
            raise _refusal(self._name, found)
        return found


class _Errors:
    """Says what broke a call in the words of a machine's client."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        match error:
            case TimeoutError():
                raise TalosError(self._name, Code.DEADLINE_EXCEEDED, "its etcd does not answer") from None
            case ssl.SSLError():
                message = f"its etcd refuses the certificate, or has another CA: {error.reason}"
                raise TalosError(self._name, Code.UNAUTHENTICATED, message, cure=_CERTIFICATE) from None
            case OSError() | EOFError():
                raise TalosError(self._name, Code.UNAVAILABLE, f"no connection to its etcd, port {PORT}") from None
            case ValueError() | LookupError():
                raise TalosError(self._name, Code.INTERNAL, "its etcd answers with something that is no JSON") from None


_CERTIFICATE = "the etcd CA of the imported PKI must be the one in its /etc/kubernetes/pki/etcd"


def _refusal(name: str, said: Mapping[str, Any]) -> TalosError:
    code = said.get("code", said.get("grpc_code", Code.UNKNOWN.value))
    return TalosError(name, Code(code), str(said.get("message") or said.get("error") or "etcd refuses"), cure="")


def _member(raw: Mapping[str, Any]) -> EtcdMember:
    urls = (tuple(raw.get("peerURLs", ())), tuple(raw.get("clientURLs", ())))
    return EtcdMember(int(raw["ID"]), str(raw.get("name", "")), *urls, bool(raw.get("isLearner")))


def _status(raw: Mapping[str, Any]) -> EtcdStatus:
    """Read what etcd says: whole numbers are text, and what is zero or empty is left out."""
    return EtcdStatus(
        member_id=int(raw["header"]["member_id"]),
        leader=int(raw.get("leader", 0)),
        raft_index=int(raw.get("raftIndex", 0)),
        raft_term=int(raw.get("raftTerm", 0)),
        raft_applied_index=int(raw.get("raftAppliedIndex", 0)),
        db_size=int(raw.get("dbSize", 0)),
        db_size_in_use=int(raw.get("dbSizeInUse", 0)),
        is_learner=bool(raw.get("isLearner")),
        errors=tuple(raw.get("errors", ())),
        version=str(raw.get("version", "")),
        storage_version=str(raw.get("storageVersion", "")),
    )
