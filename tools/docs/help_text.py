"""Convert the help of one command to Markdown."""

import itertools
import re
import textwrap
from collections import Counter
from collections.abc import Iterator
from functools import cache

import click

from talos_stacks.cli import decorators, main
from talos_stacks.cli.usage import EXIT_CODES, definitions
from tools.docs.formatting import code_block, prose, sentence, table

_LIST_ITEM = re.compile(r"^(?=- |\d\. )", re.MULTILINE)
_UNBREAKABLE = "\N{NO-BREAK SPACE}"


def root_context() -> click.Context:
    """Return the context of `talos-stacks`. A context has a command, its whole name and its parent."""
    return click.Context(main.root, info_name=main.root.name, **main.root.context_settings)


def subcommands(ctx: click.Context) -> dict[str, click.Context]:
    """Return the context of each subcommand by name."""
    group = ctx.command
    if not isinstance(group, click.Group):
        return {}
    commands = ((name, group.get_command(ctx, name)) for name in group.list_commands(ctx))
    return {name: click.Context(child, ctx, name, **child.context_settings) for name, child in commands if child}


def all_commands(ctx: click.Context | None = None) -> Iterator[click.Context]:
    """Yield every command below one, by default below `talos-stacks`. A group precedes its subcommands."""
    for child in subcommands(ctx or root_context()).values():
        yield child
        yield from all_commands(child)


def help_blocks(ctx: click.Context, parent: click.Context | None = None) -> Iterator[str]:
    """Yield a command's synopsis, description, arguments, examples and exit codes.

    Leave out what the overview or the section of the parent command describes.
    """
    yield code_block("text", synopsis(ctx))
    yield from _text_blocks(ctx.command.help or "")
    inherited = _shared_options(parent) if parent else []
    if arguments := [row for row in _argument_rows(ctx) if row not in inherited]:
        yield table(("Argument", "Description"), arguments)
    if shared := _shared_options(ctx):
        yield "Several subcommands have these options, as their synopses show:"
        yield table(("Option", "Description"), shared)
    for section in _epilog_sections(ctx):
        title, _, body = section.partition("\n")
        if title == "examples:":
            yield code_block("console", textwrap.dedent(body))
        elif title == "exit codes:":
            codes = [code for code in definitions(body) if code not in definitions(EXIT_CODES.partition("\n")[2])]
            is_inherited = parent is not None and section in _epilog_sections(parent)
            if codes and not is_inherited:
                yield table(("Exit code", "Meaning"), ((code, sentence(meaning)) for code, meaning in codes))
        else:
            yield from _text_blocks(section)


def _epilog_sections(ctx: click.Context) -> list[str]:
    return (ctx.command.epilog or "").split("\n\n")


def _argument_rows(ctx: click.Context) -> list[tuple[str, str]]:
    return [
        (f"`{_usage(param)}`", _describe(param)) for param in ctx.command.params if param.help not in _common_help()
    ]


def _shared_options(ctx: click.Context) -> list[tuple[str, str]]:
    """Return the rows of the options that three or more subcommands describe in the same words."""
    counts = Counter(row for command in subcommands(ctx).values() for row in _argument_rows(command))
    return [(usage, text) for (usage, text), count in counts.items() if count >= 3 and usage.startswith("`-")]


@cache
def _common_help() -> set[str | None]:
    """Return the help of the options that the overview describes."""
    add_options = decorators.combine(
        decorators.stack_option(decorators.SINGLE_STACK),
        decorators.node_option,
        decorators.talosconfig_option,
        decorators.output_option(),
        decorators.yes_option,
    )
    return {param.help for param in decorators.command("common", epilog="")(add_options(lambda: 0)).params}


def synopsis(ctx: click.Context) -> str:
    """Return a usage line that names every option. That of click has only [OPTIONS]."""
    params = sorted(ctx.command.params, key=lambda param: isinstance(param, click.Argument))
    words = [(_usage(param) if param.required else f"[{_usage(param)}]").replace(" ", _UNBREAKABLE) for param in params]
    line = " ".join([ctx.command_path, *words, *(["COMMAND"] if isinstance(ctx.command, click.Group) else [])])
    return textwrap.fill(line, 80, subsequent_indent="    ", break_on_hyphens=False).replace(_UNBREAKABLE, " ")


def _usage(param: click.Parameter) -> str:
    value = param.metavar or str(param.name).upper()
    if not isinstance(param, click.Option):
        return value.replace("[", "").replace("]", "")
    if param.name == "output":
        value = "|".join(_choices(param))
    return f"{', '.join([*param.opts, *param.secondary_opts])} {'' if param.is_flag else value}".strip()


def _choices(param: click.Parameter) -> list[str]:
    return [*map(str, param.type.choices)] if isinstance(param.type, click.Choice) else []


def _describe(param: click.Parameter) -> str:
    text, choices = sentence(param.help or ""), _choices(param)
    if all(choice.lower() in text.lower() for choice in choices):
        return text
    return f"{text} One of {', '.join(f'`{choice}`' for choice in choices)}."


def _text_blocks(text: str) -> Iterator[str]:
    """Convert a description. Indented lines are a list or preformatted text, and all others are prose."""
    for paragraph in filter(None, re.split(r"\n\n+", text)):
        for is_indented, lines in itertools.groupby(paragraph.splitlines(), lambda line: line.startswith(" ")):
            block = textwrap.dedent("\n".join(lines))
            if not is_indented:
                yield prose(block) if block.endswith((".", ":")) else sentence(block)
            elif _LIST_ITEM.match(block):
                yield "\n".join(prose(item) for item in _LIST_ITEM.split(block) if item)
            else:
                yield code_block("text", block)
