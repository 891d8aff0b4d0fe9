"""Parse command lines without running them."""

import io
from contextlib import redirect_stdout

import click

from talos_stacks.cli.decorators import Command
from talos_stacks.cli.main import root
from tools.docs.help_text import all_commands


def parse(words):
    """Return the context of the command that the words select. Raises UsageError, or Exit after the help."""
    parent, name, command, words = None, "talos-stacks", root, list(words)
    while isinstance(command, click.Group):
        parent = command.make_context(name, list(words), parent)
        name, command, words = command.resolve_command(parent, words)
    return command.make_context(name, words, parent)


def usage_error(words):
    try:
        with redirect_stdout(io.StringIO()):
            parse(words)
    except click.UsageError as error:
        return error
    except click.exceptions.Exit:
        pass
    return None


def leaf_commands():
    """Return each command that has no subcommands, by its name after `talos-stacks`."""
    return {
        ctx.command_path.partition(" ")[2]: ctx.command for ctx in all_commands() if isinstance(ctx.command, Command)
    }
