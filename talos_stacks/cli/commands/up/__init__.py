"""`talos-stacks up`: create or update a stack."""

import argparse

from talos_stacks.cli.deployed import pulumi
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack
from talos_stacks.cli.output.confirm import add_yes_option

_ABOUT = """Create or update a stack. This shows which nodes are created, removed, upgraded or rebooted, asks once,
and then shows each node's step and what it waits for. Pulumi's output goes to a log file.

It offers to create a missing stack, refreshes the state if the last update requires that, and recovers
from an update that was killed on this machine. Ctrl-C stops the update; run the same command to resume.

Other options are passed on to `pulumi up`."""
_EPILOG = """examples:
  talos-stacks up --stack homelab
  talos-stacks up --stack homelab --refresh --yes"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "up", run, summary="create or update a stack", about=_ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    add_yes_option(parser)
    parser.add_argument("--refresh", action="store_true", help="query the nodes and the platform, and revert drift")
    parser.add_argument("--verbose", action="store_true", help="show Pulumi's output instead of the nodes' steps")
    parser.set_defaults(pulumi_options=[])


def run(options: argparse.Namespace) -> int:
    """Run `pulumi up`."""
    flags = [f"--{flag}" for flag in ("yes", "refresh") if getattr(options, flag)]
    pulumi.run(selected_stack(options), "up", *flags, *options.pulumi_options)
    return 0
