"""`talos-stacks rotate-ca`: another CA for the Talos API or for Kubernetes, while the cluster runs."""

import argparse

from talos_stacks.cli import backend, pulumi, state
from talos_stacks.cli.cluster_context import topology_of
from talos_stacks.cli.confirm import yes_option
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.terminal import tell
from talos_stacks.lifecycle.rotation.spec import AUTHORITIES

_ABOUT = """Gives a living cluster another CA, in one run of the engine, which shows what it will do and asks. It counts
secrets.rotations on in the stack file; any `up` of that file does the same. The new CA is in the state before a machine
hears of it. Then all machines accept it beside the old one, then have it, then drop the old one; each step is seen to
work on all of them before the next. Nothing reboots. After a failure or a kill, the same command goes on, and counts on
only when the last rotation has ended. What was signed with the old CA ends with it: talosconfigs, or kubeconfigs."""
_EPILOG = """examples:
  talos-stacks rotate-ca talos --stack homelab
  talos-stacks rotate-ca kubernetes --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "rotate-ca", run, summary="replace a CA of a cluster", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("ca", choices=AUTHORITIES, help="whose CA")
    stack_option(parser, "PULUMI_STACK, else lab")
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Rotate it."""
    return rotate(options, options.ca)


def rotate(options: argparse.Namespace, kind: str) -> int:
    """Count on, unless a rotation is to be ended first; then let the engine do what the stack file says."""
    stack = one(options)
    wanted = getattr(topology_of(stack).secrets.rotations, kind)
    done = state.rotations(stack)[kind]
    if wanted > done:
        tell(f"{stack.path.name} has a rotation that not all machines have yet: it goes on")
    else:
        place = f"secrets.rotations.{kind}"
        backend.set_value(stack, place, done + 1)
        tell(f"{place} is {done + 1} in {stack.path.name} now: keep that under version control")
    pulumi.run(stack, "up", *(["--yes", "--skip-preview", "--non-interactive"] if options.yes else []))
    return 0
