"""A client for the JSON gateway of the real etcd."""

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.simulator.machine.http import Client, Response

CLIENT_PORT = 2379
PEER_PORT = 2380
_TIMEOUT = 5.0  # real seconds, because etcd runs in real time
_MEMBERSHIP_TIMEOUT = 15.0
"""As in Talos 1.15. etcd never answers a membership change that it has dropped, as it may when its leader changes."""
_NOT_A_LEARNER = "etcdserver: can only promote a learner member"
_REQUIRE_LEADER = {"grpc-metadata-hasleader": "true"}  # what WithRequireLeader of etcd's client sends


class EtcdError(Exception):
    """etcd rejected a call, or no endpoint responded."""


class EtcdUnreachableError(EtcdError):
    """No endpoint responded. etcd's Go client does not fail in this case, but waits until its deadline."""


@dataclass(frozen=True)
class Member:
    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool


class EtcdClient:
    """Calls the etcd members at ``hosts`` in order, until one succeeds. Calls raise EtcdError."""

    def __init__(self, hosts: Sequence[str], client: Client, headers: Mapping[str, str] | None = None) -> None:
        self.hosts = tuple(hosts)
        self._http = client
        self._headers = headers

    def requiring_leader(self) -> EtcdClient:
        """Return a client whose calls fail immediately, instead of waiting, on a member that has no leader."""
        return EtcdClient(self.hosts, self._http, _REQUIRE_LEADER)

    async def call(self, path: str, body: Mapping[str, Any] | None = None, timeout: float = _TIMEOUT) -> dict[str, Any]:
        value = (await self._post(path, body or {}, timeout)).json()
        return value if isinstance(value, dict) else {}

    async def members(self, *, local: bool = False) -> tuple[Member, ...]:
        """List the members. The read is linearizable unless ``local`` is set."""
        response = await self.call("/v3/cluster/member/list", {"linearizable": not local})
        return tuple(_member(member) for member in response.get("members", ()))

    async def add_learner(self, peer_url: str) -> int:
        response = await self.call("/v3/cluster/member/add", {"peerURLs": [peer_url], "isLearner": True})
        return int(response["member"]["ID"])

    async def promote(self, member: int) -> None:
        """Promote a learner to a voting member, unless an unanswered call has done so. Fails until it has caught up."""
        try:
            await self.call("/v3/cluster/member/promote", {"ID": str(member)})
        except EtcdError as error:
            if str(error) != _NOT_A_LEARNER:
                raise

    async def set_peer_urls(self, member: int, peer_urls: Sequence[str]) -> None:
        await self.call("/v3/cluster/member/update", {"ID": str(member), "peerURLs": list(peer_urls)})

    async def remove(self, member: int) -> None:
        await self.call("/v3/cluster/member/remove", {"ID": str(member)}, _MEMBERSHIP_TIMEOUT)

    async def status(self) -> dict[str, Any]:
        return await self.call("/v3/maintenance/status")

    async def move_leader(self, target: int) -> None:
        """Transfer leadership to another member. Must be called on the leader."""
        await self.call("/v3/maintenance/transfer-leadership", {"targetID": str(target)})

    async def defragment(self) -> None:
        """Free the space of deleted values. The member serves no requests meanwhile."""
        await self.call("/v3/maintenance/defragment", timeout=60.0)

    async def alarms(self, *, disarm: bool = False) -> tuple[tuple[int, str], ...]:
        """Return the alarms of all members as (member ID, alarm), and clear them if ``disarm`` is set."""
        raised = (await self.call("/v3/maintenance/alarm", {"action": "GET"})).get("alarms", ())
        if disarm:
            for alarm in raised:
                await self.call("/v3/maintenance/alarm", {"action": "DEACTIVATE", **alarm})
        return tuple((int(alarm.get("memberID", 0)), str(alarm["alarm"])) for alarm in raised)

    async def snapshot(self) -> bytes:
        """Return a snapshot of the database."""
        response = await self._post("/v3/maintenance/snapshot", {}, 60.0)
        blobs = (json.loads(line)["result"].get("blob", "") for line in response.body.splitlines() if line.strip())
        return b"".join(base64.b64decode(blob) for blob in blobs)

    async def healthy(self) -> bool:
        """Return whether a linearizable read succeeds, which requires quorum."""
        try:
            await self.header()
        except EtcdError:
            return False
        return True

    async def header(self) -> dict[str, Any]:
        """Return the header of a linearizable read: cluster ID, member ID and revision."""
        header: dict[str, Any] = (await self.call("/v3/kv/range", {"key": to_base64("health")}))["header"]
        return header

    async def get(self, key: str) -> bytes | None:
        pairs = await self._read(key)
        return base64.b64decode(pairs[0].get("value", "")) if pairs else None

    async def range(self, prefix: str) -> dict[str, bytes]:
        """Return the keys that start with ``prefix``, and their values."""
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        pairs = await self._read(prefix, range_end=to_base64(end))
        return {base64.b64decode(kv["key"]).decode(): base64.b64decode(kv.get("value", "")) for kv in pairs}

    async def put(self, key: str, value: bytes, lease: str = "0") -> None:
        await self.call(
            "/v3/kv/put", {"key": to_base64(key), "value": base64.b64encode(value).decode(), "lease": lease}
        )

    async def update(self, key: str, change: Callable[[bytes | None], bytes | None]) -> None:
        """Replace a value atomically. ``change`` gets the current value or None, and returns None to write nothing.

        If another client writes in between, ``change`` is called again with the new value.
        """
        while True:
            (stored,) = await self._read(key) or [{}]
            value = change(base64.b64decode(stored.get("value", "")) if stored else None)
            if value is None:
                return
            transaction = {
                "compare": [{"key": to_base64(key), "target": "MOD", "mod_revision": stored.get("mod_revision", "0")}],
                "success": [{"request_put": {"key": to_base64(key), "value": base64.b64encode(value).decode()}}],
            }
            if (await self.call("/v3/kv/txn", transaction)).get("succeeded"):
                return

    async def delete(self, key: str) -> None:
        await self.call("/v3/kv/deleterange", {"key": to_base64(key)})

    async def claim(self, key: str, value: str, lease: str) -> str:
        """Write ``value`` unless the key exists, and return the key's resulting value."""
        put = {"key": to_base64(key), "value": to_base64(value), "lease": lease}
        body = {
            "compare": [{"key": to_base64(key), "target": "CREATE", "create_revision": "0"}],
            "success": [{"request_put": put}],
            "failure": [{"request_range": {"key": to_base64(key)}}],
        }
        response = await self.call("/v3/kv/txn", body)
        if response.get("succeeded"):
            return value
        pairs = response["responses"][0]["response_range"].get("kvs", ())
        return base64.b64decode(pairs[0].get("value", "")).decode() if pairs else ""

    async def _read(self, key: str, **options: str) -> list[dict[str, Any]]:
        return list((await self.call("/v3/kv/range", {"key": to_base64(key), **options})).get("kvs", ()))

    async def _post(self, path: str, body: Mapping[str, Any], timeout: float) -> Response:
        unreachable = EtcdUnreachableError("no etcd endpoint is known")
        rejection = None
        for host in self.hosts:
            try:
                response = await self._http.request(
                    host, CLIENT_PORT, path, method="POST", body=body, headers=self._headers, timeout=timeout
                )
            except OSError as error:
                endpoint = format_host_port(host, CLIENT_PORT)
                unreachable = EtcdUnreachableError(f"etcd at {endpoint} does not answer ({type(error).__name__})")
                continue
            if response.status == 200:
                return response
            rejection = _error_from(response)
        raise rejection or unreachable


def to_base64(value: str) -> str:
    return base64.b64encode(value.encode()).decode()


def _error_from(response: Response) -> EtcdError:
    try:
        body = response.json()
        return EtcdError(str(body.get("message") or body.get("error")))
    except ValueError, AttributeError:
        return EtcdError(f"etcd answered with HTTP status {response.status}")


def _member(raw: Mapping[str, Any]) -> Member:
    return Member(
        int(raw["ID"]),
        str(raw.get("name", "")),
        tuple(raw.get("peerURLs", ())),
        tuple(raw.get("clientURLs", ())),
        bool(raw.get("isLearner", False)),
    )
