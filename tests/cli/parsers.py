"""List the parsers of all commands."""

from tools.docs.help_text import subcommands


def walk(parser):
    for _, child in subcommands(parser).values():
        yield child
        yield from walk(child)
