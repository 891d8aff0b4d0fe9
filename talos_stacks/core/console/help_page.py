"""Lay out a command's help for the terminal: one paragraph, the examples, the options, and where to read more.

The manual and the man page are generated from the same parsers, and have the whole description.
"""

import argparse
import re
import shutil
import textwrap
from collections.abc import Iterator
from itertools import groupby
from typing import Any

_EXAMPLES = "examples:\n"
_MAX_WIDTH = 100
_DEFINITION = re.compile(r"(?P<term> +\S+  +)(?P<meaning>\S.*)")
"""A row of a list with two columns, such as an exit code and its meaning."""


class HelpParser(argparse.ArgumentParser):
    """A parser whose help has only the first paragraph of its description. ``manual`` cites the page with the rest."""

    def __init__(self, *, manual: str = "", **settings: Any) -> None:
        super().__init__(**settings)
        self.manual = manual

    def format_help(self) -> str:
        """Return the page, wrapped to the terminal. Examples are never wrapped, so that they can be pasted."""
        sections = [section for section in (self.epilog or "").split("\n\n") if section]
        blocks = [format_text((self.description or "").partition("\n\n")[0])]
        blocks += ["\n".join(_example_lines(section)) for section in sections if section.startswith(_EXAMPLES)]
        blocks.append(self._format_arguments())
        blocks += [format_text(section) for section in sections if not section.startswith(_EXAMPLES)]
        if self.manual:
            blocks.append(f"The manual has the details:\n  {self.manual}")
        return "\n\n".join(blocks) + "\n"

    def _format_arguments(self) -> str:
        formatter = _ArgumentFormatter(f"{self.prog} [OPTIONS]", width=_width())
        formatter.add_usage(None, [action for action in self._actions if _is_in_usage(action)], [])
        for group in self._action_groups:
            formatter.start_section(group.title)
            formatter.add_arguments(group._group_actions)
            formatter.end_section()
        return formatter.format_help().rstrip()


def _is_in_usage(action: argparse.Action) -> bool:
    """Return whether the usage line names an argument. It omits the optional flags, which are listed below it."""
    return action.required or not action.option_strings


class _ArgumentFormatter(argparse.HelpFormatter):
    def _split_lines(self, text: str, width: int) -> list[str]:
        """Break only at spaces. By default, argparse also breaks an option or a path at its hyphens."""
        return _wrap(text, width)


def format_text(text: str) -> str:
    """Wrap prose, and the meanings in a list with two columns, to the terminal. Other indented lines stay."""
    result = []
    for is_indented, lines in groupby(text.splitlines(), lambda line: line.startswith(" ")):
        if not is_indented:
            result += _wrap(" ".join(lines), _width())
            continue
        for line in lines:
            if row := _DEFINITION.fullmatch(line):
                result.append(format_row(row["term"], row["meaning"]))
            else:
                result.append(line)
    return "\n".join(result)


def format_row(label: str, text: str) -> str:
    """Wrap a text to the terminal, in a column to the right of its label."""
    return "\n".join(_wrap(text, _width(), label))


def _example_lines(section: str) -> Iterator[str]:
    """Yield the lines, with each comment above its command."""
    for line in section.splitlines():
        command, _, comment = line.partition("  # ")
        if comment:
            yield f"  # {comment}"
        yield command.rstrip()


def _wrap(text: str, width: int, label: str = "") -> list[str]:
    return textwrap.wrap(
        text,
        width,
        initial_indent=label,
        subsequent_indent=" " * len(label),
        break_long_words=False,
        break_on_hyphens=False,
    )


def _width() -> int:
    return min(shutil.get_terminal_size().columns, _MAX_WIDTH)
