"""Asking before something is done that cannot be taken back."""

import argparse
import sys

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.terminal import tell


def yes_option(parser: argparse.ArgumentParser) -> None:
    """Add --yes."""
    parser.add_argument("--yes", action="store_true", help="do not ask")


def confirm(options: argparse.Namespace, what: str, name: str) -> None:
    """Say what will happen, and go on only with --yes or after the name is typed; raises CliError."""
    tell(what)
    if options.yes:
        return
    if not sys.stdin.isatty():
        raise CliError("nothing was done: confirm it with --yes")
    sys.stderr.write(f"Type {name} to go on: ")
    sys.stderr.flush()
    if sys.stdin.readline().strip() != name:
        raise CliError("nothing was done")
