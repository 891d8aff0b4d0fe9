"""`talos-stacks rotate-token`: rotate the bootstrap token that new nodes join with."""

import argparse

from talos_stacks.cli.commands.rotate_ca import rotate
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option
from talos_stacks.cli.output.confirm import add_yes_option
from talos_stacks.state.properties import TOKEN

_ABOUT = """Revoke the bootstrap token of a running cluster, and give all nodes a new one. The command shows the plan
and asks for confirmation.

It increments `secrets.rotations.token` in the stack file and runs `up`. You can also edit the counter yourself.

The new token's Secret is created, all nodes receive the token, and the old Secret is deleted. Kubelets
restart, and so do the static pods of one control plane node at a time. Other pods keep running.
After a failure or an interruption, resume with `talos-stacks up`."""
_EPILOG = """examples:
  talos-stacks rotate-token --stack homelab
  talos-stacks rotate-token --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "rotate-token", run, about=_ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    add_yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Rotate the token."""
    return rotate(options, TOKEN)
