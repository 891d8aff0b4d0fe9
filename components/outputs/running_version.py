"""Say when a node runs another Talos than its topology has, in a program that cannot upgrade it."""

from datetime import timedelta

import pulumi

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.node.routes import use_routes
from talos_stacks.machineconfig.schematic import installed_release
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.topology import Node, Topology


async def warn_of_other_version(topology: Topology, node: Node, bundle: Bundle) -> None:
    """Ask a configured node for its version. This never fails, because its next config may be a repair."""
    desired = installed_release(topology, node)
    use_routes(topology)
    try:
        reader = issue_identity(bundle.os, "os:reader", timedelta(hours=1)).pair
        credentials = Credentials(bundle.os.crt.encode(), reader.crt.encode(), reader.key.encode())
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            running = (await (await client_pool.client(node)).version()).tag
    except (TalosError, ValueError) as error:
        problem = f"{node.name} is not known to run Talos {desired} ({error})"
    else:
        if running == desired:
            return
        problem = f"{node.name} runs Talos {running} and not {desired}"
    pulumi.log.warn(f"{problem}; a program without a Cluster upgrades no node, so use `talosctl upgrade`")
    send(ProgramReport(caveats=[problem]))
