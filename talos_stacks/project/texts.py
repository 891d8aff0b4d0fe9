"""Read text files named on the command line."""

import sys
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import CliError


def read_text_file(path: Path) -> str:
    """Return a file's text without a byte order mark. Raises CliError if it is not UTF-8."""
    try:
        return limits.read_text(path, limits.DATA_BYTES)
    except UnicodeDecodeError:
        raise CliError(f"{path} is not UTF-8 text; convert it to UTF-8") from None


def read_input(name: str) -> str:
    """Return the text of a file, or of standard input for ``-``. Raises CliError if it is not UTF-8."""
    if name != "-":
        return read_text_file(Path(name))
    try:
        with terminal_clock.paused():
            text = sys.stdin.read(limits.DATA_BYTES + 1)
        limits.require_size("standard input", len(text), limits.DATA_BYTES)
        return text.encode().decode("utf-8-sig")  # the stream escapes other bytes, which then do not encode
    except UnicodeError:
        raise CliError("standard input is not UTF-8 text; convert it to UTF-8") from None
