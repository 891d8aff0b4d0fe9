"""The reference of the commands: an overview, and one page for each group of `--help`."""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from talos_stacks.cli.usage import COMMAND_GROUPS, GROUP_PAGES, SUMMARIES
from talos_stacks.engine.tools import PULUMI
from tools import ROOT
from tools.docs.formatting import link_to, sentence, table
from tools.docs.help_text import help_blocks, root_context, subcommands

_OVERVIEW = Path(__file__).with_name("cli.md.template")
_SEE_OVERVIEW = "[Commands](cli.md) describes the common options and exit codes."


def make_targets() -> dict[str, str]:
    """Return the description of each target that ``make help`` lists."""
    text = (ROOT / "Makefile").read_text(encoding="utf-8")
    return dict(re.findall(r"^([a-z-]+):.*## (.*)", text, re.MULTILINE))


def blocks() -> Iterator[str]:
    """Yield the overview."""
    commands = subcommands(root_context())
    rows = (
        row
        for group, names in COMMAND_GROUPS.items()
        for row in _summary_rows((commands[name] for name in names), GROUP_PAGES[group])
    )
    index = table(("Command", "Description"), rows)
    yield _OVERVIEW.read_text(encoding="utf-8").rstrip().format(commands=index, pulumi=PULUMI.version)


def group_blocks(group: str) -> Iterator[str]:
    """Yield the page of one group of commands."""
    commands = subcommands(root_context())
    yield f"# Commands: {group}"
    yield _SEE_OVERVIEW
    for name in COMMAND_GROUPS[group]:
        yield from _command_blocks(commands[name], level=2)


def _command_blocks(ctx: click.Context, level: int, parent: click.Context | None = None) -> Iterator[str]:
    yield f"{'#' * level} {ctx.command_path}"
    yield from help_blocks(ctx, parent)
    if commands := subcommands(ctx).values():
        yield table(("Command", "Description"), _summary_rows(commands))
        for command in commands:
            yield from _command_blocks(command, level + 1, ctx)


def _summary_rows(commands: Iterable[click.Context], page: str = "") -> Iterator[tuple[str, str]]:
    for ctx in commands:
        summary = ctx.command.short_help or SUMMARIES[str(ctx.info_name)]
        yield link_to(ctx.command_path, f"`{ctx.info_name}`", page), sentence(summary)
