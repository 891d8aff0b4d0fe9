"""Print results to stdout and progress to stderr. Color is used only on terminals."""

import contextlib
import json
import os
import re
import sys
from collections.abc import Container, Iterator
from typing import IO

from talos_stacks.core.console.hints import address_hints
from talos_stacks.core.console.wrapping import wrap, write_message
from talos_stacks.core.secrets.masking import mask_json, unmasked
from talos_stacks.core.trees import map_strings

_COLORS = {"red": 31, "green": 32, "yellow": 33, "dim": 2, "bold": 1}
_CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff]")


def supports_color(stream: IO[str]) -> bool:
    """Return whether a stream is a terminal, and color is not disabled by NO_COLOR or TERM=dumb."""
    return stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"


def colorize(text: str, color: str, stream: IO[str] | None = None) -> str:
    """Return text in a color or style, if the stream (stdout by default) supports that."""
    return f"\x1b[{_COLORS[color]}m{text}\x1b[0m" if text and supports_color(stream or sys.stdout) else text


def printable(text: str) -> str:
    """Replace control characters, and the surrogates that UTF-8 cannot encode, with a question mark."""
    return _CONTROL_CHARACTERS.sub("?", text)


def print_result(text: str = "", *, hanging: int = 2) -> None:
    """Print a message to stdout. On a terminal it is wrapped, and further lines get ``hanging`` more spaces."""
    write_message(text, sys.stdout, hanging=hanging)


def print_markup(text: str) -> None:
    """Print Markdown or HTML to stdout. It has hints like a message, but is never wrapped."""
    print_verbatim(address_hints(text))


def print_verbatim(text: str) -> None:
    """Print data to stdout, such as a part of a machine config. Commands in it are no hints, and stay as they are."""
    sys.stdout.write(f"{text}\n")


def warn(text: str) -> None:
    """Print a warning to stderr."""
    print_progress(f"{colorize('warning:', 'yellow', sys.stderr)} {text}")


def print_progress(text: str) -> None:
    """Print a progress line to stderr."""
    write_message(text, sys.stderr)


def print_question(text: str) -> None:
    """Print a question to stderr, and leave the cursor after it."""
    sys.stderr.write(f"{wrap(text, sys.stderr)} ")
    sys.stderr.flush()


def print_json(value: object, *, verbatim: bool = False, data_keys: Container[str] = ()) -> None:
    """Print a value to stdout as indented JSON.

    ``verbatim`` is for one that holds data instead of messages, and ``data_keys`` for top-level keys that do.
    """
    shown = mask_json(value)  # masking the text could break its syntax
    if isinstance(shown, dict) and not verbatim:
        shown = {key: item if key in data_keys else map_strings(address_hints, item) for key, item in shown.items()}
    elif not verbatim:
        shown = map_strings(address_hints, shown)
    print_unmasked(json.dumps(shown, indent=2, ensure_ascii=False))


def print_unmasked(text: str) -> None:
    """Print a line to stdout even if it has a secret, such as the credential that the user has asked for."""
    unmasked(sys.stdout).write(f"{text}\n")


@contextlib.contextmanager
def stdout_to_stderr() -> Iterator[None]:
    """Redirect stdout to stderr, including that of child processes, so that it does not mix with the result."""
    stdout = os.dup(1)
    os.dup2(2, 1)
    try:
        yield
    finally:
        os.dup2(stdout, 1)
        os.close(stdout)
