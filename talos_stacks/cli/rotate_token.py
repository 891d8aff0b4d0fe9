"""`talos-stacks rotate-token`: another bootstrap token, with which new machines join."""

import argparse

from talos_stacks.cli.confirm import yes_option
from talos_stacks.cli.options import Parsers, command, stack_option
from talos_stacks.cli.rotate_ca import rotate
from talos_stacks.lifecycle.rotation.spec import TOKEN

_ABOUT = """Gives a living cluster another bootstrap token, in one run of the engine, which shows what it will do and
asks. It counts secrets.rotations.token on in the stack file; any `up` of that file does the same. The Secret of the new
token is made first, then all machines have the token, then the Secret of the old one is deleted. Kubelets restart, and
pods run on. After a failure or a kill, the same command goes on."""
_EPILOG = """examples:
  talos-stacks rotate-token --stack homelab
  talos-stacks rotate-token --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    summary = "replace the bootstrap token of a cluster"
    parser = command(parsers, "rotate-token", run, summary=summary, about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Rotate it."""
    return rotate(options, TOKEN)
