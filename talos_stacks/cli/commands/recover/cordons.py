"""Uncordon the nodes that an interrupted update or command left cordoned, including kubeadm's."""

from contextlib import ExitStack
from dataclasses import replace

from talos_stacks.cli.options import Options, deployed_stack, load_context
from talos_stacks.core.console.terminal import warn
from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState


def uncordon(options: Options, target: PulumiStack) -> list[str]:
    """Remove our cordons from the healthy nodes, and return a line for each. A failure is only a warning."""
    deployed = DeployedState.of(StateIndex.of_deployment(target.deployment()))
    if not (deployed.is_bootstrapped or deployed.has_imported_secrets):
        return []
    from talos_stacks.engine.cluster.context import load_topology, run_async  # slow to import
    from talos_stacks.engine.cluster.outages import CommandLock
    from talos_stacks.engine.cluster.unfinished import revert_removals
    from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons
    from talos_stacks.topology.stackfile import StackFileError

    lines: list[str] = []
    try:
        with ExitStack() as cleanup:  # The gateway's ports close before the stack is called ready.
            options = replace(options, cleanup=cleanup)
            if not deployed.is_bootstrapped and load_topology(deployed_stack(options)).migration is None:
                return []  # Only a migration drains nodes in a stack's first update.
            context = load_context(options)
            addresses = {str(node.address) for node in (*context.topology.nodes, *context.topology.retiring)}
            addresses.update(context.state.locations.values() if context.state else ())
            arguments = addresses, context.members, context.credentials, lines.append, Occasion.RECOVERY
            with CommandLock(context, "no node was uncordoned", target.executable).held():
                revert_removals(context, lines.append)
                if not run_async(lambda: remove_leftover_cordons(*arguments)):
                    raise CliError("no API server is ready")
    except (CliError, StackFileError) as error:
        warn(f"nodes may stay cordoned until the next `talos-stacks up`: {error}")
    return lines
