"""Start and stop this project's commands without a traceback on Ctrl-C, a closed pipe or an unexpected error."""

import contextlib
import io
import os
import signal
import sys
from collections.abc import Callable, Iterator
lazy import traceback

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.process import DEBUG_VARIABLE, skip_httpx_command, tune_garbage_collector
from talos_stacks.core.secrets.masking import masked_streams

type Command = Callable[[], int]
INTERRUPTED = 130
"""The exit code that shells use for SIGINT."""


def run(load: Callable[[], Command]) -> int:
    """Import a command with ``load``, run it, and return its exit code.

    SIGINT during the imports kills the process, as it does during interpreter start-up. A broken pipe returns 1
    silently. Any other error, such as a full disk, returns 1 with a short message. Its output is masked.
    """
    tune_garbage_collector()
    skip_httpx_command()
    if sys.stderr is None:
        sys.stderr = open(os.devnull, "w", encoding="utf-8")  # noqa: SIM115, PTH123 - open until the process exits
    if sys.stdout is None:
        sys.stderr.write("standard output is closed; nothing was done\n")
        return 1
    _use_utf8()
    with terminal_clock.running(), masked_streams():
        return _run(load)


def _use_utf8() -> None:
    """Read and write UTF-8 in any locale. Bytes of a file name that are not UTF-8 are printed as escapes."""
    streams = (sys.stdin, "surrogateescape"), (sys.stdout, "backslashreplace"), (sys.stderr, "backslashreplace")
    for stream, errors in streams:
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors=errors)


def _run(load: Callable[[], Command]) -> int:
    try:
        try:
            with _default_sigint():
                command = load()
            with _sigterm_as_interrupt():
                return command()
        finally:
            sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        _discard_stdout()
    except OSError as error:
        _discard_stdout()
        sys.stderr.write(f"{f'{error.filename}: ' if error.filename else ''}{error.strerror or error}\n")
    except Exception as error:
        sys.stderr.write(describe_internal_error(error).replace("\n", "\n  ") + "\n")
    return 1


def describe_internal_error(error: Exception) -> str:
    """Return the type and location of an unexpected error, but never its text, which may quote a secret.

    The location is the innermost frame of this package. With ``DEBUG_VARIABLE``, all frames follow, for each cause too.
    """
    frames = [(frame.f_globals.get("__spec__"), line) for frame, line in traceback.walk_tb(error.__traceback__)]
    own = [(spec.name, line) for spec, line in frames if spec and spec.name.startswith("talos_stacks.")]
    lines = [f"internal error: {type(error).__name__} in {own[-1][0]} line {own[-1][1]}"]
    if not os.environ.get(DEBUG_VARIABLE):
        return f"{lines[0]}; set {DEBUG_VARIABLE}=1 to see the traceback"
    cause: traceback.TracebackException | None = traceback.TracebackException.from_exception(error)
    while cause:
        lines += "".join(cause.stack.format()).splitlines()
        if cause := cause.__cause__ or cause.__context__:
            lines.append(f"caused by {cause.exc_type_str}:")
    return "\n".join(lines)


@contextlib.contextmanager
def _default_sigint() -> Iterator[None]:
    """Let SIGINT kill the process. If it is ignored, as in a shell's background job, it stays ignored."""
    if signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        yield
        return
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, signal.default_int_handler)


@contextlib.contextmanager
def _sigterm_as_interrupt() -> Iterator[None]:
    """Treat SIGTERM like Ctrl-C, so that a canceled CI job also releases its locks and closes its ports."""

    def interrupt(*_: object) -> None:
        if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
            raise KeyboardInterrupt
        signal.raise_signal(signal.SIGINT)  # An event loop has its own handler, which cancels its tasks.

    previous = signal.signal(signal.SIGTERM, interrupt)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, previous)


def _discard_stdout() -> None:
    """Send buffered output to the null device, so that Python reports no error when it flushes at exit."""
    with contextlib.suppress(OSError, ValueError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
