"""Boot the servers whose nodes have a BMC but no install disk yet, so that their hardware can be read."""

import asyncio
from collections.abc import Collection, Mapping
from typing import Any

from talos_stacks.cli.deployed import bmcs
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.platforms.bare_metal.servers import GUIDE, check_redfish_extra
from talos_stacks.topology import Topology, TopologyError
from talos_stacks.topology.loader import load_for_boot
from talos_stacks.topology.node_ranges import expand_nodes, mapping
from talos_stacks.topology.platforms import platform_secrets


def boot_new_servers(stack: StackFile) -> None:
    """Bring them into maintenance mode. No disk is written, and no server loses power. Raises CliError."""
    source = bmcs.stack_with_bmcs(stack)
    try:
        topology = load_for_boot(source.cluster)
    except TopologyError as error:
        raise CliError(source.format_findings(error.findings)) from None
    names = _undiscovered(source.cluster)
    if not names:
        raise CliError(f"--boot: no node of {stack.name} has a bmc and lacks an installDisk; see {GUIDE}")
    if problem := next(check_redfish_extra(topology), None):
        raise CliError(problem)
    if errors := asyncio.run(_boot(topology, names, bmcs.read_secrets(stack, platform_secrets(topology)))):
        raise CliError(errors)


def _undiscovered(cluster: Mapping[str, Any]) -> set[str]:
    """Return the nodes that no update can have configured, because it requires an install disk."""
    nodes = map(mapping, expand_nodes(cluster).cluster["nodes"])
    return {node["name"] for node in nodes if node.get("bmc") and not (node.get("installDisk") or node.get("retire"))}


async def _boot(topology: Topology, names: Collection[str], secrets: Mapping[str, str]) -> str:
    from talos_stacks.lifecycle.servers.run import ServerControl, boot_together  # needs sushy

    options = WaitOptions(timeout=topology.rollout.timeout, report=print_progress)
    nodes = (node for node in topology.nodes if node.name in names)
    return await boot_together({ServerControl(topology, node, secrets, None, options): True for node in nodes})
