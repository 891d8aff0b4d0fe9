"""Query the stacked etcd of a kubeadm control plane directly, behind the interface of the Talos client."""

import base64
import contextlib
import json
import ssl
from collections.abc import AsyncIterator, Iterator, Mapping
from http import HTTPStatus
from typing import Any, override

from talos_stacks.clients.talos.client import Client
lazy from talos_stacks.clients.talos import https
lazy from talos_stacks.clients.talos.credentials import Credentials
lazy from talos_stacks.clients.talos.errors import Code, TalosError
lazy from talos_stacks.clients.talos.models import EtcdMember, EtcdStatus, Service

PORT = 2379
_WRONG_CA = "the imported etcd CA must be the one in the node's /etc/kubernetes/pki/etcd"


class StackedEtcd(Client):
    """Implements the etcd methods of Client with etcd's JSON gateway. Every method raises TalosError.

    The other methods fail, because the machine has no Talos API. ``credentials`` must include the kubeadm CAs.
    """

    def __init__(self, address: str, credentials: Credentials, *, port: int, name: str, timeout: float) -> None:
        """``port`` is the Talos API port, which the inherited methods use. Raises CredentialsError."""
        super().__init__(address, credentials, port=port, name=name, timeout=timeout)
        self._etcd = credentials.access.etcd_client

    @override
    async def services(self) -> dict[str, Service]:
        """Report etcd as a running service, which is healthy if it has a leader."""
        status = await self.etcd_status()
        return {"etcd": Service("etcd", "Running", healthy=bool(status.leader), message="")}

    @override
    async def etcd_members(self, *, local: bool = False) -> tuple[EtcdMember, ...]:
        """Return the etcd members. With ``local``, the read does not need quorum."""
        result = await self._call("cluster/member/list", {"linearizable": not local})
        return tuple(_member(member) for member in result.get("members", ()))

    @override
    async def etcd_status(self) -> EtcdStatus:
        return _status(await self._call("maintenance/status"))

    @override
    async def forfeit_leadership(self) -> None:
        """Transfer leadership to another voter, if this member is the leader."""
        status = await self.etcd_status()
        others = [member for member in await self.etcd_members(local=True) if member.id != status.member_id]
        voters = [member for member in others if not member.is_learner]
        if voters and status.leader == status.member_id:
            await self._call("maintenance/transfer-leadership", {"targetID": str(voters[-1].id)})

    @override
    async def remove_member(self, member: int) -> None:
        """Remove a member by ID. Fails with NOT_FOUND if there is no such member."""
        await self._call("cluster/member/remove", {"ID": str(member)})

    @override
    async def etcd_snapshot(self, *, timeout: float = 60.0) -> AsyncIterator[bytes]:
        """Stream an etcd snapshot, which contains every secret of the cluster. ``timeout`` is for each chunk."""
        path = "/v3/maintenance/snapshot"
        request = https.stream(self.address, PORT, self._etcd, path, method="POST", body=b"{}", timeout=timeout)
        with _as_talos_error(self._name):
            async with request as response:
                if response.status_code != HTTPStatus.OK:
                    message = f"the etcd snapshot failed with HTTP status {response.status_code}"
                    raise TalosError(self._name, Code.INTERNAL, message)
                async for line in response.aiter_lines():
                    part = json.loads(line)
                    if "result" not in part:
                        raise _etcd_error(self._name, part.get("error") or {})
                    yield base64.b64decode(part["result"].get("blob", ""))

    async def _call(self, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        content = json.dumps(body or {}).encode()
        with _as_talos_error(self._name):
            response = await https.fetch(
                self.address, PORT, self._etcd, f"/v3/{path}", method="POST", body=content, timeout=self._timeout
            )
            result: dict[str, Any] = json.loads(response.body)
        if response.status != HTTPStatus.OK:
            raise _etcd_error(self._name, result)
        return result


@contextlib.contextmanager
def _as_talos_error(name: str) -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        raise TalosError(name, Code.DEADLINE_EXCEEDED, "etcd does not respond") from None
    except ssl.SSLError as error:
        message = f"etcd rejects the client certificate, or has another CA: {error.reason}"
        raise TalosError(name, Code.UNAUTHENTICATED, message, hint=_WRONG_CA) from None
    except OSError:
        raise TalosError(name, Code.UNAVAILABLE, f"no connection to etcd on port {PORT}") from None
    except ValueError, LookupError:
        raise TalosError(name, Code.INTERNAL, "etcd returned an incomplete or invalid response") from None


def _etcd_error(name: str, body: Mapping[str, Any]) -> TalosError:
    code = body.get("code", body.get("grpc_code", Code.UNKNOWN.value))
    message = body.get("message") or body.get("error") or "etcd rejected the request"
    return TalosError(name, Code(code), str(message), hint="")


def _member(raw: Mapping[str, Any]) -> EtcdMember:
    urls = (tuple(raw.get("peerURLs", ())), tuple(raw.get("clientURLs", ())))
    return EtcdMember(int(raw["ID"]), str(raw.get("name", "")), *urls, bool(raw.get("isLearner")))


def _status(raw: Mapping[str, Any]) -> EtcdStatus:
    """Parse etcd's JSON, in which integers are strings and zero values are omitted."""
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
