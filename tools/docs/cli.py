"""The reference of the commands, from their parsers: an overview, and one page for each group of `--help`."""

import argparse
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from talos_stacks.cli import main
from talos_stacks.cli.command_table import COMMAND_GROUPS, GROUP_PAGES
from talos_stacks.engine.tools import PULUMI
from tools import ROOT
from tools.docs.formatting import link_to, sentence, table
from tools.docs.help_text import help_blocks, subcommands

_OVERVIEW = Path(__file__).with_name("cli.md.template")
_SEE_OVERVIEW = "[Commands](cli.md) describes the common options and exit codes."


def make_targets() -> dict[str, str]:
    """Return the description of each target that ``make help`` lists."""
    text = (ROOT / "Makefile").read_text(encoding="utf-8")
    return dict(re.findall(r"^([a-z-]+):.*## (.*)", text, re.MULTILINE))


def blocks() -> Iterator[str]:
    """Yield the overview."""
    commands = subcommands(main.parser())
    rows = (
        row
        for group, names in COMMAND_GROUPS.items()
        for row in _summary_rows((commands[name] for name in names), GROUP_PAGES[group])
    )
    index = table(("Command", "Description"), rows)
    yield _OVERVIEW.read_text(encoding="utf-8").rstrip().format(commands=index, pulumi=PULUMI.version)


def group_blocks(group: str) -> Iterator[str]:
    """Yield the page of one group of commands."""
    commands = subcommands(main.parser())
    yield f"# Commands: {group}"
    yield _SEE_OVERVIEW
    for name in COMMAND_GROUPS[group]:
        yield from _command_blocks(commands[name][1], level=2)


def _command_blocks(
    parser: argparse.ArgumentParser, level: int, parent: argparse.ArgumentParser | None = None
) -> Iterator[str]:
    yield f"{'#' * level} {parser.prog}"
    yield from help_blocks(parser, parent)
    if commands := subcommands(parser).values():
        yield table(("Command", "Description"), _summary_rows(commands))
        for _, command in commands:
            yield from _command_blocks(command, level + 1, parser)


def _summary_rows(commands: Iterable[tuple[str, argparse.ArgumentParser]], page: str = "") -> Iterator[tuple[str, str]]:
    for summary, command in commands:
        yield link_to(command.prog, f"`{command.prog.split()[-1]}`", page), sentence(summary)
