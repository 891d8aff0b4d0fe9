"""`talos-stacks recover`: make a stack usable again after an interrupted update."""

import argparse
import os

from talos_stacks.cli.deployed.backend import pulumi_executable
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack_ref
from talos_stacks.pulumi_cli import recover
from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.pulumi_cli.stack import PulumiStack

_EPILOG = """examples:
  talos-stacks recover --stack homelab
  talos-stacks recover --stack homelab --restore yes"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    summary = "unlock or restore the state after an interrupted update"
    parser = add_command(parsers, "recover", run, summary=summary, about=recover.ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    recover.add_options(parser)


def run(options: argparse.Namespace) -> int:
    """Recover the stack. Its file is not read, so an invalid one is no obstacle."""
    stack, executable = selected_stack_ref(options), pulumi_executable()
    os.environ |= with_language_host(os.environ, executable)
    return recover.run(PulumiStack(executable, stack.name, stack.folder), options.force, options.restore)
