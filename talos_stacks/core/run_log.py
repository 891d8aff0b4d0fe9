"""The log file of a run, to which the command, the program and the provider append their records.

Any module writes to it with ``logging.getLogger(__name__)``. The records go nowhere else: neither to the terminal,
nor to the root logger of a user's program. A log that cannot be written never fails a run.
"""

import logging
import os
import re
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import override
lazy from urllib.parse import urlsplit

from talos_stacks.core.internal_variables import RUN_LOG
from talos_stacks.core.secrets.masking import mask
lazy from talos_stacks.core.files import PRIVATE, ignore_folder
lazy from talos_stacks.core.secrets.formats import redact_keys

KEPT_LOGS = 20
"""For each stack and command, so that hourly snapshots do not push out the log of the last update."""
MAX_BYTES = 10_000_000
"""A log that reaches this size gets the suffix ``.1``, in place of an earlier such file, and starts again."""

PACKAGE_LOGGER = logging.getLogger("talos_stacks")
"""The parent of every module's logger. The components are always imported as ``talos_stacks.components``."""
_calls = PACKAGE_LOGGER.getChild("call")
_messages = PACKAGE_LOGGER.getChild("message")
_errors = PACKAGE_LOGGER.getChild("error")
_CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class _Handler(logging.Handler):
    """Appends each record, masked, to the file that ``locate`` returns at that moment."""

    def __init__(self) -> None:
        super().__init__()
        self.process = ""
        self.locate: Callable[[], Path | None] = lambda: None

    @override
    def emit(self, record: logging.LogRecord) -> None:
        """Write a record without its traceback, whose error may quote a secret."""
        if not (path := self.locate()):
            return
        try:
            message = record.getMessage()
        except TypeError, ValueError:  # Arguments that do not fit the format must not stop a node's change.
            message = str(record.msg)
        lines = map(redact_keys, mask(message).strip().split("\n"))
        text = _CONTROL_CHARACTERS.sub("?", "\n    ".join(lines))  # A server's text cannot pose as another record.
        topic = record.name.rpartition(".")[2]
        now = datetime.now(UTC)  # as late as possible, so that the records of all processes are in time order
        append(path, f"{now:%Y-%m-%dT%H:%M:%S}.{now.microsecond // 1000:03}Z {self.process:8} {topic:7} {text}")


_handler = _Handler()
PACKAGE_LOGGER.addHandler(_handler)
PACKAGE_LOGGER.propagate = False


def append(path: Path, line: str) -> None:
    """Add a masked line to a log, in one write, which the system does not mix with that of another process."""
    data = f"{line}\n".encode(errors="backslashreplace")
    with suppress(OSError):
        # Opening the file each time costs microseconds, and follows it when another process has started it again.
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, PRIVATE)
        try:
            written = os.write(descriptor, data)
            end = os.lseek(descriptor, 0, os.SEEK_CUR)
        finally:
            os.close(descriptor)
        if end - written < MAX_BYTES <= end:  # true for exactly one writer, so no lock is needed
            path.replace(f"{path}.1")
            path.touch(PRIVATE)


def log_folder(project: Path, stack: str) -> Path:
    return project / ".engine" / "logs" / stack


def new_log(folder: Path, command: str, started: float) -> Path:
    """Return the path of a run's log, in a private folder that Git ignores, and delete the command's oldest logs.

    Every process that passes the same arguments gets the same path. ``started`` is in seconds since the epoch.
    """
    suffix = f"-{command.replace(' ', '-')}.log"
    path = folder / f"{datetime.fromtimestamp(started, UTC):%Y%m%dT%H%M%SZ}{suffix}"
    with suppress(OSError):
        folder.parent.mkdir(parents=True, exist_ok=True)
        if not (folder.parent / ".gitignore").exists():
            ignore_folder(folder.parent)
        folder.mkdir(mode=0o700, exist_ok=True)
        earlier = sorted(log for log in folder.glob(f"*Z{suffix}") if log != path)
        for log in earlier[: 1 - KEPT_LOGS]:
            for file in folder.glob(f"{log.stem}.*"):
                file.unlink(missing_ok=True)
    return path


def inherited_log() -> Path | None:
    """Return the log of the command that this process is, or that has started it."""
    path = os.environ.get(RUN_LOG)
    return Path(path) if path else None


def active_log() -> Path | None:
    """Return the log to which a record would go now. All processes of a run have the same one."""
    return _handler.locate()


def current_log(folder: Path, command: str) -> Path:
    """Return the open log if it is in this folder, and otherwise a new one."""
    inherited = inherited_log()
    return inherited if inherited and inherited.parent == folder else new_log(folder, command, time.time())


def start(process: str, locate: Callable[[], Path | None] = inherited_log) -> None:
    """Write the records of this process from now on, under this name."""
    _handler.process = process
    _handler.locate = locate
    PACKAGE_LOGGER.setLevel(logging.DEBUG)


@contextmanager
def recording(path: Path) -> Iterator[None]:
    """Write the records of a command and of its child processes to a log during the block."""
    outer = inherited_log()
    process, locate, level = _handler.process, _handler.locate, PACKAGE_LOGGER.level
    os.environ[RUN_LOG] = str(path)
    start("command")
    try:
        yield
    finally:
        start(process, locate)
        PACKAGE_LOGGER.setLevel(level)
        if outer:
            os.environ[RUN_LOG] = str(outer)
        else:
            os.environ.pop(RUN_LOG, None)


def log_message(text: str) -> None:
    """Record a progress line, a warning or a result that the user is shown."""
    if text.strip():
        _messages.info("%s", text)


def log_error(text: str) -> None:
    """Record the error that ends a step or the run, in the words that the user is shown."""
    _errors.error("%s", text)


@dataclass
class CallOutcome:
    """How a remote call has ended. It must never have a body, a header or a query string."""

    result: str = ""


@contextmanager
def remote_call(target: str, request: str) -> Iterator[CallOutcome]:
    """Record a call to a node or a host when the block ends, with its result and its duration.

    Unless the block sets a result, an error is recorded by its type alone, because its text may quote the request.
    """
    outcome, started = CallOutcome(), time.monotonic()
    try:
        yield outcome
    except GeneratorExit:  # The caller has read enough of a stream.
        raise
    except BaseException as error:
        outcome.result = outcome.result or type(error).__name__
        raise
    finally:
        milliseconds = (time.monotonic() - started) * 1000
        _calls.debug("%s: %s -> %s (%.0f ms)", target, request, outcome.result or "OK", milliseconds)


def logged_request(method: str, url: str) -> AbstractContextManager[CallOutcome]:
    """Record a request like ``remote_call``, without the user, the password and the query string of its URL."""
    parts = urlsplit(url)
    return remote_call(parts.netloc.rpartition("@")[2], f"{method} {parts.path or '/'}")
