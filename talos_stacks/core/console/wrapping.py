"""Break lines between words, which a terminal would break anywhere."""

import contextlib
import os
import re
import sys
from collections.abc import Iterator
from typing import IO

from talos_stacks.core.console.hints import CLIENTS, DATA, address_hints
from talos_stacks.core.secrets.masking import mask

_OWN_PROGRAM = r"(?:^ *|(?<=:) |  +)(?:(?:\w+=\S* )*(?:\S*/)?talos-stacks [a-z]|export \w+=)"
_OTHER_PROGRAM = rf"^ +(?:{'|'.join(CLIENTS)}) "
_ARGUMENTS = r"""(?:'[^']*'|"[^"]*"|(?![:;,] |  )[^`'"])*$"""
"""The rest of a line, unless it has the punctuation of a sentence, or a further column."""
_WORD = re.compile(rf"(?:{_OWN_PROGRAM}|{_OTHER_PROGRAM}){_ARGUMENTS}| *(?:`[^`]*`|[^ ])+")
"""A word with the spaces before it. A command in backticks or at a line's end is one word, so that it can be copied."""
_KEEP_WHOLE = "\ufdd0"
"""Marks a line of data. Unicode reserves this code point for a program's internal use."""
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
        return text.replace(DATA, "")
    columns, _ = terminal_size(stream)
    return "\n".join(part for line in text.split("\n") for part in _wrap_line(line, columns, hanging))


def keep_whole(line: str, stream: IO[str] | None = None) -> str:
    """Mark a line of data within a message, such as one of a diff. The next ``wrap`` only removes the mark."""
    return f"{_KEEP_WHOLE}{line}" if (stream or sys.stdout).isatty() else line


def write_message(text: str, stream: IO[str], *, hanging: int = 2) -> None:
    """Write a message for a person, and end its line."""
    stream.write(f"{wrap(text, stream, hanging=hanging)}\n")


def _wrap_line(line: str, columns: int, hanging: int) -> Iterator[str]:
    if _KEEP_WHOLE in line or DATA in line:
        yield line.replace(_KEEP_WHOLE, "").replace(DATA, "")
        return
    indent = " " * (len(line) - len(line.lstrip(" ")) + hanging)
    current = ""
    for word in _WORD.findall(line):
        if current and len(_COLOR.sub("", current + word)) > columns:
            yield current
            current = indent + word.lstrip(" ")
        else:
            current += word
    yield current
