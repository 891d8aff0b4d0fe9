"""Convert the help of one argparse parser to Markdown."""

import argparse
import itertools
import re
import textwrap
from collections import Counter
from collections.abc import Iterator
from functools import cache

from talos_stacks.cli import options
from talos_stacks.cli.output.confirm import add_yes_option
from tools.docs.formatting import code_block, prose, sentence, table

_LIST_ITEM = re.compile(r"^(?=- |\d\. )", re.MULTILINE)
_UNBREAKABLE = "\N{NO-BREAK SPACE}"


def subcommands(parser: argparse.ArgumentParser) -> dict[str, tuple[str, argparse.ArgumentParser]]:
    """Return the summary and the parser of each subcommand by name."""
    return {
        choice.dest: (choice.help or "", action.choices[choice.dest])
        for action in parser._actions
        if isinstance(action, argparse._SubParsersAction)
        for choice in action._choices_actions
    }


def help_blocks(parser: argparse.ArgumentParser, parent: argparse.ArgumentParser | None = None) -> Iterator[str]:
    """Yield a command's synopsis, description, arguments, examples and exit codes.

    Leave out what the overview or the section of the parent command describes.
    """
    yield code_block("text", _synopsis(parser))
    yield from _text_blocks(parser.description or "")
    inherited = _shared_options(parent) if parent else []
    if arguments := [row for row in _argument_rows(parser) if row not in inherited]:
        yield table(("Argument", "Description"), arguments)
    if shared := _shared_options(parser):
        yield "Several subcommands have these options, as their synopses show:"
        yield table(("Option", "Description"), shared)
    for section in _epilog_sections(parser):
        title, _, body = section.partition("\n")
        if title == "examples:":
            yield code_block("console", textwrap.dedent(body))
        elif title == "exit codes:":
            codes = [code for code in _exit_codes(body) if code not in _exit_codes(options.EXIT_CODES)]
            is_inherited = parent is not None and section in _epilog_sections(parent)
            if codes and not is_inherited:
                yield table(("Exit code", "Meaning"), ((code, sentence(meaning)) for code, meaning in codes))
        else:
            yield from _text_blocks(section)


def _epilog_sections(parser: argparse.ArgumentParser) -> list[str]:
    return [section for section in (parser.epilog or "").split("\n\n") if section]


def _argument_rows(parser: argparse.ArgumentParser) -> list[tuple[str, str]]:
    actions = (action for action in parser._actions if action.help and not _is_common(action))
    return [(f"`{_usage(action)}`", _describe(action)) for action in actions]


def _shared_options(parser: argparse.ArgumentParser) -> list[tuple[str, str]]:
    """Return the rows of the options that three or more subcommands describe in the same words."""
    counts = Counter(row for _, command in subcommands(parser).values() for row in _argument_rows(command))
    return [(usage, text) for (usage, text), count in counts.items() if count >= 3 and usage.startswith("`-")]


def _exit_codes(text: str) -> list[tuple[str, str]]:
    return re.findall(r"^  (\d+) +(.*(?:\n   .*)*)", text, re.MULTILINE)


def _is_common(action: argparse.Action) -> bool:
    """Return whether the overview describes the option."""
    return action.dest in ("help", "project") or action.help in _common_help()


@cache
def _common_help() -> set[str | None]:
    parser = argparse.ArgumentParser()
    options.add_stack_option(parser, options.SINGLE_STACK)
    for add in (options.add_node_option, options.add_talosconfig_option, options.add_output_option, add_yes_option):
        add(parser)
    return {action.help for action in parser._actions}


def _synopsis(parser: argparse.ArgumentParser) -> str:
    """Return the usage line. That of argparse depends on the terminal's width and the Python version."""
    actions = sorted(parser._actions, key=lambda action: not action.option_strings)
    words = [
        (_usage(action) if _is_required(action) else f"[{_usage(action)}]").replace(" ", _UNBREAKABLE)
        for action in actions
        if action.dest != "help"
    ]
    line = " ".join([parser.prog, *words])
    return textwrap.fill(line, 80, subsequent_indent="    ", break_on_hyphens=False).replace(_UNBREAKABLE, " ")


def _is_required(action: argparse.Action) -> bool:
    return action.required and action.nargs != argparse.ZERO_OR_MORE


def _usage(action: argparse.Action) -> str:
    value = "" if action.nargs == 0 else str(action.metavar or action.dest.upper())
    if action.dest == "output" and action.choices:
        value = "|".join(action.choices)
    if action.nargs in (argparse.ZERO_OR_MORE, argparse.ONE_OR_MORE, argparse.REMAINDER):
        value += "..."
    return f"{', '.join(action.option_strings)} {value}".strip()


def _describe(action: argparse.Action) -> str:
    text = sentence((action.help or "") % vars(action))
    choices = [str(choice) for choice in action.choices or ()]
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
