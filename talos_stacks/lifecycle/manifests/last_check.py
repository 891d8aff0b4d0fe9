"""Wait for the workloads that no sync has waited for: those that Talos has created, and those of earlier updates."""

from collections.abc import Sequence
from contextlib import suppress

from talos_stacks.clients.kubernetes import Client, rollouts
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.workload.spec import is_skipped
from talos_stacks.lifecycle.manifests import unverified
from talos_stacks.lifecycle.manifests.apply import Applier
from talos_stacks.lifecycle.manifests.run import ROLLOUTS, format_reasons, retry_with_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.topology import Topology


async def record_new_cluster(
    topology: Topology, credentials: Credentials, wait_options: WaitOptions, unlisted: Sequence[Object]
) -> bool:
    """Open an entry for each workload of a new cluster, and return whether it has any. Raises NotReady, OperationError.

    ``unlisted`` has the stack's objects that are in none of Talos's manifests.
    """
    workloads: list[Reference] = []

    async def record(api: Client) -> str:
        try:
            listed = await (await client_pool.client(topology.bootstrap)).manifests()
        except TalosError as error:
            return error.message
        # The unlisted objects are not created either if the node lists no manifests, as in the default lab.
        if listed:
            workloads[:] = filter(rollouts.is_workload, await Applier(api).resolve({**listed, "": unlisted}))
            await unverified.record(api, workloads, workloads)
        return ""

    async with wait_options.client_pool(credentials) as client_pool:
        await retry_with_api(_control_planes(topology), client_pool, wait_options, "the list of workloads", record)
    return bool(workloads)


async def wait_for_entries(topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Close the entries of the workloads that become healthy in time. The list of open records reports the others."""
    if is_skipped():
        return
    held = [node.name for node in topology.held]

    async def verify(api: Client) -> str:
        return format_reasons(unverified.find_due(await unverified.verify(api), held))

    with suppress(NotReady, OperationError):
        async with wait_options.client_pool(credentials) as client_pool:
            await retry_with_api(_control_planes(topology), client_pool, wait_options, ROLLOUTS, verify)


def _control_planes(topology: Topology) -> list[NodeRef]:
    return [NodeRef.of(node) for node in topology.members]
