"""The logs of one boot, in the formats of `talosctl logs controller-runtime` on v1.13.9 and of `talosctl dmesg`."""

import json
from collections import deque
from collections.abc import Sequence
from datetime import UTC, datetime

_LINES = 5000


class KernelLog:
    """The most recent lines that Talos has written to the kernel's log."""

    def __init__(self) -> None:
        self.lines: deque[str] = deque(maxlen=_LINES)

    def write(self, message: str) -> None:
        """Append a line."""
        self.lines.append(f"user: warning: [{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}]: {message}")


class ControllerLog:
    """The most recent lines of Talos's controllers."""

    def __init__(self) -> None:
        self.lines: deque[str] = deque(maxlen=_LINES)

    def write(self, controller: str, level: str, message: str, **fields: str) -> None:
        """Append a line."""
        time = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        context = {"component": "controller-runtime", "controller": controller, **fields}
        self.lines.append(f"{time} {level} {message} {json.dumps(context)}")

    def start(self, controller: str) -> None:
        """Log that a controller starts again."""
        self.write(controller, "DEBUG", "controller starting")

    def fail(self, controller: str, errors: Sequence[str]) -> None:
        """Log that a controller has failed, with its errors as go-multierror lists them."""
        head = "1 error" if len(errors) == 1 else f"{len(errors)} errors"
        items = "".join(f"\t* {error}\n" for error in errors)
        self.write(controller, "ERROR", "controller failed", error=f"{head} occurred:\n{items}\n")
