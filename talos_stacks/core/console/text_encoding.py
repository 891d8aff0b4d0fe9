"""Make a command work in a locale whose encoding is not UTF-8."""

import codecs
import io
import locale
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO

from talos_stacks.core.masking import unmasked

_OUTPUT_OPTION = "talos_stacks_output"
"""The interpreter option that tells the restarted process the encoding of the terminal."""


def is_utf8(encoding: str | None) -> bool:
    """Return whether an encoding is UTF-8. A stream without one takes any text."""
    return codecs.lookup(encoding or "utf-8").name == "utf-8"


def use_utf8() -> None:
    """Use UTF-8 for files, arguments and child processes, and escape in messages what the terminal cannot show.

    Python chooses its default encoding only at its start, so this restarts the process in any other locale.
    """
    if not sys.flags.utf8_mode and not is_utf8(locale.getencoding()):
        options = ("-X", "utf8", "-X", f"{_OUTPUT_OPTION}={sys.stdout.encoding}")
        arguments = [sys.executable, *options, *sys.orig_argv[1:]]
        os.execve(sys.executable, arguments, {**os.environ, "PYTHONUTF8": "1"})  # noqa: S606 - this same command
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            encoding = str(sys._xoptions.get(_OUTPUT_OPTION, stream.encoding))
            if not is_utf8(encoding) or stream.errors == "strict":
                stream.reconfigure(encoding=encoding, errors="backslashreplace")


@contextmanager
def as_utf8(stream: IO[str]) -> Iterator[None]:
    """Write UTF-8 to a standard stream during the block. An escape would corrupt data such as YAML or HTML."""
    raw = unmasked(stream)
    if not isinstance(raw, io.TextIOWrapper) or is_utf8(raw.encoding):
        yield
        return
    encoding, errors = raw.encoding, raw.errors
    raw.reconfigure(encoding="utf-8", errors=errors)
    try:
        yield
    finally:
        raw.reconfigure(encoding=encoding, errors=errors)
