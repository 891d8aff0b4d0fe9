"""Make the etcd bootstrap idempotent.

The Talos provider retries Bootstrap until it succeeds, even if an interrupted update has already bootstrapped the
cluster without recording it.
"""

import pulumi

from talos_stacks import progress
from talos_stacks.clients.talos import Client, Code, Credentials, TalosError
from talos_stacks.health import etcd
from talos_stacks.health.conditions import Unmet
from talos_stacks.health.polling import WaitOptions, combine_errors, poll_until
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
    async with Client(str(node.address), credentials, name=node.name) as client:
        await poll_until(node, lambda: _try_bootstrap(client), wait_options)


async def _try_bootstrap(client: Client) -> Unmet | None:
    try:
        await client.bootstrap()
    except TalosError as error:
        if error.code in _RETRYABLE_CODES:
            return Unmet(error.message, error.hint, "the node to accept the etcd bootstrap")
        if error.code is not Code.ALREADY_EXISTS:
            raise
    return None
