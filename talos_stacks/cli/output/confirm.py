"""Ask for confirmation before an irreversible action."""

import argparse
import sys

from talos_stacks.cli.output.terminal import print_progress, print_question
from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import CliError


def add_yes_option(parser: argparse.ArgumentParser) -> None:
    """Add --yes."""
    parser.add_argument("--yes", action="store_true", help="skip the confirmation prompt")


def confirm(options: argparse.Namespace, description: str, name: str) -> None:
    """Print `description`, then require --yes or that the user types `name`. Raises CliError otherwise."""
    print_progress(description)
    if options.yes:
        return
    if not sys.stdin.isatty():
        raise CliError("nothing was done; confirm it with --yes")
    print_question(f"Type {name} to continue:")
    if terminal_clock.read_answer().strip() != name:
        raise CliError("nothing was done")
