"""Make the etcd bootstrap idempotent, and let it succeed only once etcd has a member.

The Talos provider retries Bootstrap until it succeeds, even if an interrupted update has already bootstrapped the
cluster without recording it.
"""

import pulumi

from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import ETCD, Condition, Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, combine_errors, poll_until, wait
from talos_stacks.topology import Topology

from ..runtime.progress_log import log_info
from .recovery import Recovery

_RETRYABLE_CODES = frozenset({Code.FAILED_PRECONDITION, Code.UNAVAILABLE, Code.UNAUTHENTICATED, Code.DEADLINE_EXCEEDED})


async def bootstrap_once(topology: Topology, credentials: Credentials, recovery: Recovery | None) -> None:
    """Bootstrap etcd, unless a control plane already has it.

    Raises NotReady if the etcd state of a control plane is unknown, because a second bootstrap could split the cluster.
    With ``recovery``, raises SnapshotError unless etcd has the snapshot's data.
    """
    node, wait_options = topology.bootstrap, WaitOptions(timeout=topology.rollout.timeout, report=log_info)
    existence = await etcd.existence(topology.controlplanes, credentials, wait_options=wait_options)
    if existence.where:
        await wait([(existence.where, [_HAS_DATA])], credentials, wait_options=wait_options)
        if recovery and not recovery.is_finished:
            await recovery.resume(existence.where, credentials, wait_options)
        detail = f"etcd already exists on {existence.where.name}; recording the bootstrap without repeating it"
        pulumi.log.info(progress.importing("", detail))
        return
    if existence.unknown:
        raise combine_errors(existence.unknown)
    if recovery:
        await recovery.start(node, credentials, wait_options)
        return
    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(node, _Bootstrap(client_pool, node).advance, wait_options)


class _Bootstrap:
    """The bootstrap of one node. Talos forgets the request if it reboots before etcd runs, so each boot gets one."""

    def __init__(self, client_pool: ClientPool, node: Addressable) -> None:
        self._client_pool = client_pool
        self._node = node
        self._requested_in = ""

    async def advance(self) -> Unmet | None:
        """Request the bootstrap if that is due, and return why etcd has no member yet."""
        try:
            client = await self._client_pool.client(self._node)
            boot = await client.boot_id()
            if boot != self._requested_in:
                await self._request(client)
                self._requested_in = boot
        except TalosError as error:
            if error.code not in _RETRYABLE_CODES:
                raise
            return Unmet(error.message, error.hint, "the node to accept the etcd bootstrap")
        return await _HAS_MEMBER.unmet(self._client_pool, self._node)

    async def _request(self, client: Client) -> None:
        try:
            await client.bootstrap()
        except TalosError as error:
            if error.code is not Code.ALREADY_EXISTS:
                raise


async def _has_data(client_pool: ClientPool, node: Addressable) -> Unmet | None:
    """A service that exits at once, as for a wrong flag, also runs for a moment."""
    if await (await client_pool.client(node)).has(etcd.DATA):
        return None
    return await ETCD.check(client_pool, node)


async def _has_member(client_pool: ClientPool, node: Addressable) -> Unmet | None:
    """Talos checks etcd's health less often than this polls, so ask etcd itself."""
    client = await client_pool.client(node)
    service = (await client.services()).get("etcd")
    if service and service.state == "Running" and await client.etcd_members(local=True):
        return None
    return await ETCD.check(client_pool, node)


_HAS_DATA = Condition("etcd to have data", _has_data)
_HAS_MEMBER = Condition("etcd to have a member", _has_member)
