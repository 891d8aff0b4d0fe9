"""`talos-stacks replace NODE`: another machine, or the same one anew, under the name and the address of a node."""

import argparse

from talos_stacks.cli import pulumi
from talos_stacks.cli.confirm import yes_option
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.state import memberships

_ABOUT = """Replaces the machine of a node in one run of the engine, which shows what it will do and asks. The
old machine leaves the cluster first: its pods move away, a control plane leaves etcd if the others keep their majority,
it is reset, its Node is deleted. A machine that is dead is removed by the others. A VM is then deleted and made anew;
bare metal waits in maintenance mode at its address, the same machine or another one, and gets its configuration. After
a kill, the same command goes on."""
_EPILOG = """examples:
  talos-stacks replace talos-worker-01 --stack homelab
  talos-stacks replace talos-worker-01 --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "replace", run, summary="replace the machine of a node", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("node", metavar="NODE", help="a node of the stack file")
    stack_option(parser, "PULUMI_STACK, else lab")
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Let the engine replace what the machine is made of, or its membership where that is nothing."""
    stack = one(options)
    known = memberships(stack)
    if options.node not in known:
        there = (
            f"there are: {', '.join(sorted(known))}" if known else f"bring it up first: `make up STACK={stack.name}`"
        )
        raise CliError(f"no machine of a node {options.node} is on record in {stack.name}; {there}")
    replaced = [word for urn in known[options.node] for word in ("--replace", urn)]
    pulumi.migrate_state(stack)
    pulumi.run(stack, "up", *replaced, *(["--yes", "--skip-preview", "--non-interactive"] if options.yes else []))
    return 0
