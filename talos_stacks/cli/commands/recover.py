"""`talos-stacks recover`: make a stack usable again after an interrupted update."""

import argparse
import os

from talos_stacks.cli.deployed.backend import pulumi_executable
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack_ref
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.pulumi_cli import recover
from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.pulumi_state import DeployedCluster, StateIndex

_ABOUT = f"{recover.ABOUT}\n\nThen uncordons the healthy nodes that an interrupted update or command left cordoned."
_EPILOG = """examples:
  talos-stacks recover --stack homelab
  talos-stacks recover --stack homelab --restore yes"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    summary = "unlock or restore the state after an interrupted update"
    parser = add_command(parsers, "recover", run, summary=summary, about=_ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    recover.add_options(parser)
    parser.set_defaults(talosconfig=None)


def run(options: argparse.Namespace) -> int:
    """Recover the stack, and uncordon its nodes. An invalid stack file prevents only the latter."""
    stack, executable = selected_stack_ref(options), pulumi_executable()
    os.environ |= with_language_host(os.environ, executable)
    target = PulumiStack(executable, stack.name, stack.folder)
    return recover.run(target, options.force, options.restore, lambda: _uncordon(target, options))


def _uncordon(target: PulumiStack, options: argparse.Namespace) -> list[str]:
    """Remove the cordons of the interrupted run, and return a line for each."""
    if not DeployedCluster.of(StateIndex.of_deployment(target.deployment())).is_bootstrapped:
        return []
    from talos_stacks.cli.deployed.cluster_context import load_context, run_async  # these are slow to import
    from talos_stacks.cli.deployed.outages import CommandLock
    from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons

    lines: list[str] = []
    try:
        context = load_context(options)
        addresses = {str(node.address) for node in (*context.topology.nodes, *context.topology.retiring)}
        arguments = addresses, context.members, context.credentials, lines.append, Occasion.RECOVERY
        with CommandLock(context, "no node was uncordoned", target.executable).held():
            if not run_async(lambda: remove_leftover_cordons(*arguments)):
                raise CliError("no API server is ready")
    except CliError as error:
        print_progress(f"warning: nodes may stay cordoned until the next `talos-stacks up`: {error}")
    return lines
