"""Break lines between words, which a terminal would break anywhere."""

import contextlib
import os
import re
import sys
from collections.abc import Iterator
from typing import IO

from talos_stacks.masking import mask
from talos_stacks.pulumi_cli.hints import address_hints

_WORD = re.compile(r" *(?:`[^`]*`|[^ ])+")
"""A word with the spaces before it. A command in backticks is one word, so that it can be copied."""
_COLOR = re.compile(r"\x1b\[[0-9;]*m")


def terminal_size(stream: IO[str]) -> tuple[int, int]:
    """Return a terminal's columns and lines. Some terminals report zero."""
    columns = lines = 0
    with contextlib.suppress(OSError):
        columns, lines = os.get_terminal_size(stream.fileno())
    return columns or 80, lines or 24


def wrap(text: str, stream: IO[str] | None = None, *, hanging: int = 2) -> str:
    """Wrap text for a terminal (stdout by default). A pipe gets whole lines, which scripts can search.

    Continuation lines get ``hanging`` more spaces than their first line. A word that fits no line stays whole.
    """
    stream = stream or sys.stdout
    text = address_hints(mask(text))  # while each command and each secret is still on one line
    if not stream.isatty():
        return text
    columns, _ = terminal_size(stream)
    return "\n".join(part for line in text.split("\n") for part in _wrap_line(line, columns, hanging))


def _wrap_line(line: str, columns: int, hanging: int) -> Iterator[str]:
    indent = " " * (len(line) - len(line.lstrip(" ")) + hanging)
    current = ""
    for word in _WORD.findall(line):
        if current and len(_COLOR.sub("", current + word)) > columns:
            yield current
            current = indent + word.lstrip(" ")
        else:
            current += word
    yield current
