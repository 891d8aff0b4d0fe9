"""Pull the installer images on all nodes before the first one is upgraded."""

import asyncio
from collections.abc import Mapping
from functools import partial

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.errors import NO_RESPONSE
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.polling import WaitOptions, label, report_heartbeats
from talos_stacks.lifecycle.health.pulling import LATER_CHANGES_HINT, explain_failed_pull
from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.schematic import installed_release
from talos_stacks.topology import Node, Topology


class InstallerPullError(Exception):
    """Some nodes cannot pull their installer image. No node was upgraded."""


async def pull_installers(
    topology: Topology, schematics: Mapping[str, str], credentials: Credentials, wait_options: WaitOptions
) -> Mapping[str, bool]:
    """Pull the installer image on every node that needs an upgrade, in parallel.

    ``schematics`` has the schematic ID of each node. Returns for each node that responds whether it is already up to
    date. Raises one InstallerPullError that names every node whose pull failed.
    """
    is_up_to_date: dict[str, bool] = {}

    async def pull(node: Node) -> str:
        """Return the error message, or an empty string."""
        image = NodeFacts(topology, node).installer
        desired = (installed_release(topology, node), schematics[node.name])
        try:
            client = await client_pool.client(node)
            is_up_to_date[node.name] = is_installed(desired, ((await client.version()).tag, await client.schematic()))
        except TalosError as error:
            if error.code in NO_RESPONSE or await in_maintenance(client_pool, node):
                return ""  # The node's own gate reports it if it is still unreachable.
            return f"{label(node)}: cannot pull {image}: {error.message}"
        if is_up_to_date[node.name]:
            return ""
        try:
            async with report_heartbeats(wait_options.report, partial(progress.heartbeat, node, f"pulling {image}")):
                await client.pull(image, timeout=wait_options.timeout)
        except TalosError as error:
            failure = await explain_failed_pull(client_pool, node, image, error)
            return failure and f"{label(node)}: {failure}"
        return ""

    async with wait_options.client_pool(credentials) as client_pool:
        results = await asyncio.gather(
            *(pull(node) for node in topology.nodes if topology.installs(node) and not node.hold)
        )
    if errors := [error for error in results if error]:
        hint = "check that the version and the extensions exist, and that the registry is reachable"
        raise InstallerPullError("\n".join([*errors, hint, LATER_CHANGES_HINT]))
    return is_up_to_date
