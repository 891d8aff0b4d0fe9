"""Query the nodes for unfinished work where no program runs. A preview has the answer in its report."""

import contextlib

from talos_stacks.cli.deployed import state
from talos_stacks.cli.deployed.cluster_context import run_async
from talos_stacks.cli.deployed.program_topology import with_program_topology
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.lifecycle.health.polling import Report
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.routes import use_routes
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.report import OpenRecord
from talos_stacks.topology import Topology, TopologyError, load


def with_unfinished_work(deployed: DeployedState, topology: Topology, report: Report | None = None) -> DeployedState:
    """Return the state with what that update has done. With ``report``, wait for its nodes. Raises CliError."""
    if not deployed.begun.targets:
        return deployed
    from talos_stacks.lifecycle.updates.catch_up import catch_up  # slow to import

    use_routes(topology)
    return run_async(lambda: catch_up(deployed, topology, deployed.credentials, report))


def find_open_records(deployed: DeployedState, topology: Topology) -> list[OpenRecord] | Unknown:
    """Return the records on the Nodes. The caller opens a gateway's ports. Raises CliError."""
    if not deployed.kubeconfig:
        return []
    from talos_stacks.lifecycle.node.open_records import read_deployed_records  # slow to import

    use_routes(topology)
    changed = deployed.changed
    return run_async(lambda: read_deployed_records(topology, deployed.addresses, deployed.credentials, changed))


def wait_for_unfinished_nodes(stack: StackFile) -> None:
    """Wait for the nodes that an unfinished update has taken down, so that the preview sees them.

    The caller opens a gateway's ports. Raises CliError.
    """
    deployed, topology = None, None
    with contextlib.suppress(CliError, TopologyError):  # the preview reports these
        stack = with_program_topology(stack)
        topology = load(stack.cluster)
        deployed = state.read(stack)
    if deployed and topology:
        with_unfinished_work(deployed, topology, print_progress)
