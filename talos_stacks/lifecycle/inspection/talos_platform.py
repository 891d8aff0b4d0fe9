"""Compare an installer with the Talos platform that a machine reports.

The installer's kernel arguments name the platform. With another one, the machine boots without its metadata, which may
be all that configures its network.
"""

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import read_platform
from talos_stacks.lifecycle.inspection.fault import Fault
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.talos_platforms import TALOS_PLATFORMS, platform_of_installer


async def platform_faults(client: Client, topology: Topology, node: Node) -> list[Fault]:
    """Return the fault of another platform's installer. The stack chooses a VM's image itself. Raises TalosError."""
    wanted = "" if node.is_vm else platform_of_installer(NodeFacts(topology, node).installer)
    if not wanted or not topology.installs(node):
        return []
    running = await read_platform(client)
    if running in (wanted, "container"):  # A container has no installer.
        return []
    if not running:
        hint = f"check that `talosctl get platformmetadata` shows {wanted} before the first upgrade"
        return [Fault("talosPlatform", "the machine does not report its platform", hint, blocks=False)]
    problem = f"the machine runs the platform {running}, and may have no network after {wanted}-installer"
    hint = f"images.{node.image}.installerName to {running}-installer"
    hint = f"set platform.talosPlatform to {running}, or {hint}" if running in TALOS_PLATFORMS else f"set {hint}"
    return [Fault("talosPlatform", problem, hint, needs_exact_waiver=True)]
