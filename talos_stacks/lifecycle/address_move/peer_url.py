"""Tell etcd the new address of a control plane, at which the other members must find it after its reboot.

Talos updates the peer URL only while the node's own member is healthy (controllers/etcd/advertised_peer.go). A member
that has missed 5,000 writes is healthy only after a snapshot, which the leader sends to the peer URL.
"""

import base64
import ssl
from collections import deque
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

from talos_stacks.clients.talos import Credentials, NotReady, TalosError, etcd_direct, tls
from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.address_move.spec import MANUAL, Move
from talos_stacks.lifecycle.health.conditions import Condition, Unmet
from talos_stacks.lifecycle.health.identity import require_own_member
from talos_stacks.lifecycle.health.polling import WaitOptions, label, wait, warn
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery import KeyPair, client_certificate, parse_configuration

UPDATE_SECONDS = 20
"""How long the update may take before the reboot. Talos starts it as soon as it has the address."""
_PEER_PORT = 2380
_CLOCK_TOLERANCE = timedelta(minutes=10)


class PeerUrl:
    """The peer URL of a moving control plane, according to the other members."""

    def __init__(
        self, move: Move, config: str, peers: Sequence[NodeRef], credentials: Credentials, wait_options: WaitOptions
    ) -> None:
        """``config`` has the etcd CA. ``peers`` are the other control planes, and there is at least one."""
        self._move = move
        self._config = config
        self._peers = deque(peers)
        self._credentials = credentials
        self._wait_options = wait_options
        self.is_current = Condition("etcd to have the new peer URL", self._update)
        """The condition that the others know the new address. Each check tries to tell them through etcd itself."""

    async def is_outdated(self) -> bool:
        """Return whether the others know only the old address, or cannot tell."""
        try:
            async with self._wait_options.client_pool(self._credentials) as client_pool:
                return await self._find_outdated_member(client_pool) is not None
        except TalosError:
            return True

    async def wait_before_reboot(self) -> None:
        """Wait for the update. A timeout is only a warning, because the move may be what repairs the member."""
        wait_options = replace(self._wait_options, timeout=UPDATE_SECONDS)
        try:
            await wait([(self._move.old, [self.is_current])], self._credentials, wait_options=wait_options)
        except NotReady as error:
            warn(
                self._wait_options.report,
                f"{label(self._move.old)}: reboots before etcd has its new peer URL, so it cannot catch up by itself if"
                f" it misses 5,000 writes: {error.seen} ({MANUAL}#if-a-moved-member-stays-out-of-etcd)",
            )

    async def _update(self, client_pool: ClientPool, _: Addressable) -> Unmet | None:
        member = await self._find_outdated_member(client_pool)
        if member is None:
            return None
        require_own_member(self._move.old, member, self._credentials.roster)
        url = f"https://{format_host_port(self._move.new.address, _PEER_PORT)}"
        try:
            await etcd_direct.set_peer_urls(self._peers[0], self._etcd_context(), member.id, [*member.peer_urls, url])
        except TalosError as error:
            seen = f"etcd knows the member only at {self._move.old_address}, and {error.message}"
            return Unmet(seen, self._describe_repairs(member))
        return None

    async def _find_outdated_member(self, client_pool: ClientPool) -> EtcdMember | None:
        for member in await self._list_members(client_pool):
            hosts = {urlsplit(url).hostname for url in member.peer_urls}
            if self._move.old_address in hosts and self._move.new.address not in hosts:
                return member
        return None

    async def _list_members(self, client_pool: ClientPool) -> Sequence[EtcdMember]:
        """Query the peers until one answers, which then stays the first. Raises TalosError if none does."""
        errors = []
        for peer in list(self._peers):
            try:
                return await (await client_pool.client(peer)).etcd_members(local=True)
            except TalosError as error:
                errors.append(error)
                self._peers.rotate(-1)
        raise errors[0]

    def _etcd_context(self) -> ssl.SSLContext:
        encoded = parse_configuration(self._config).find("cluster", "etcd", "ca")
        ca = KeyPair(base64.b64decode(encoded["crt"]).decode(), base64.b64decode(encoded["key"]).decode())
        start = datetime.now(UTC) - _CLOCK_TOLERANCE
        client = client_certificate(ca, "", "talos-stacks", lifetime=2 * _CLOCK_TOLERANCE, now=start)
        return tls.client_context(ca.crt.encode(), client.crt.encode(), client.key.encode())

    def _describe_repairs(self, member: EtcdMember) -> str:
        peer, new = self._peers[0].address, self._move.new.address
        return (
            f"run `up` from a host that reaches port {etcd_direct.PORT} of {peer}, which keeps the node's data. Or"
            f" erase its /var, including local volumes: run `talosctl -n {peer} etcd remove-member {member.id:x}`,"
            f" then `talosctl -n {new} reset --graceful=false --reboot --system-labels-to-wipe EPHEMERAL`, and then"
            f" `up` ({MANUAL}#if-a-moved-member-stays-out-of-etcd)"
        )
