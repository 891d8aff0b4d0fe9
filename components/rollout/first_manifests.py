"""The health gates for the manifests of a new cluster, whose objects Talos creates by itself."""

from collections.abc import Container, Sequence

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.conditions import Condition, Unmet
from talos_stacks.lifecycle.health.manifest_status import unapplied_manifests, unloaded_manifests
from talos_stacks.lifecycle.health.polling import WaitOptions, wait


async def wait_for_first_manifests(
    control_planes: Sequence[Addressable], shown: Container[str], credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Wait until every control plane has loaded its manifests, and each manifest is applied. Raises NotReady.

    One node is enough to apply a manifest. The others may still be backing off from their API server's start.
    """
    applied: set[str] = set()

    async def check(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
        client = await client_pool.client(machine)
        if unloaded := await unloaded_manifests(client, shown):
            return unloaded[0]
        listed = (await client.manifests()).keys()
        if listed - applied and (unapplied := await unapplied_manifests(client)):
            return unapplied[0]
        applied.update(listed)
        return None

    condition = Condition("Talos to apply its manifests", check)
    await wait([(node, [condition]) for node in control_planes], credentials, wait_options=wait_options)
