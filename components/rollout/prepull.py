"""Installer images on the machines, before the first of them changes."""

import asyncio
from collections.abc import Mapping

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.conditions import in_maintenance
from talos_stacks.clients.talos.errors import SILENT
from talos_stacks.clients.talos.polling import Patience, label, saying
from talos_stacks.clients.talos.pulling import explain_failed_pull
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.topology import Node, Topology


class ImageMissing(Exception):  # noqa: N818 - what a person has to mend is the stack file or a registry
    """Machines that cannot get their installer image: nothing was changed."""


async def pulled(
    topology: Topology, schematics: Mapping[str, str], credentials: Credentials, patience: Patience
) -> Mapping[str, bool]:
    """Have each machine that runs something else pull what it will be given, all at once.

    Returns by name whether a machine runs what is wanted already, where not, when it has its image. Nothing is said of
    those that do not answer. ``schematics`` are the ids by node. Raises ImageMissing, which names every machine that
    cannot have it.
    """
    runs_it: dict[str, bool] = {}

    async def pull(node: Node) -> str:
        """Let one machine pull; return what is wrong."""
        image = NodeFacts(topology, node).installer
        wanted = (str(topology.talos_of(node)), schematics[node.name])
        try:
            client = await fleet.client(node)
            runs_it[node.name] = ((await client.version()).tag, await client.schematic()) == wanted
        except TalosError as error:
            if error.code in SILENT or await in_maintenance(fleet, node):
                return ""  # one that is away is told later
            return f"{label(node)}: cannot pull {image}: {error.message}"
        if runs_it[node.name]:
            return ""
        waiting = f"{label(node)}: still pulling {image}"
        try:
            async with saying(patience.report, lambda waited: f"{waiting} after {waited:.0f} s"):
                await client.pull(image, timeout=patience.timeout)
        except TalosError as error:
            failure = await explain_failed_pull(fleet, node, image, error)
            return failure and f"{label(node)}: {failure}"
        return ""

    async with patience.fleet(credentials) as fleet:
        results = await asyncio.gather(*(pull(node) for node in topology.nodes if topology.installs(node)))
    if lacking := [line for line in results if line]:
        raise ImageMissing("\n".join([*lacking, "see that version and extensions exist, and the registry answers"]))
    return runs_it
