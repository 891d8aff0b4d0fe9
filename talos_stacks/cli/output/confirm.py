"""Ask for confirmation before an irreversible action."""

import sys

from talos_stacks.cli.options import Options
from talos_stacks.core.console import terminal_clock
from talos_stacks.core.console.terminal import print_progress, print_question
from talos_stacks.core.errors import CliError


def confirm(options: Options, description: str, name: str) -> None:
    """Print `description`, then require --yes or that the user types `name`. Raises CliError otherwise."""
    print_progress(description)
    if options.yes:
        return
    if not sys.stdin.isatty():
        raise CliError("nothing was done; confirm it with --yes")
    print_question(f"Type {name} to continue:")
    if terminal_clock.read_answer().strip() != name:
        raise CliError("nothing was done")
