"""Find a Talos controller that fails on the configuration.

Such a controller keeps its last good output, so the old processes run on and the node looks healthy. After the next
reboot it has no output at all. The only evidence is Talos's log, because an output that stays the same can be right.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import redact
from talos_stacks.lifecycle.health.propagation import active_config
from talos_stacks.lifecycle.health.unmet import Unmet

_TAIL = 3000  # lines; a failed controller logs again at least every 90 s
_ENTRY = re.compile(
    r'^(?P<time>\d{4}-\S+) \S+ (?P<message>.*?) \{.*"controller": "(?P<name>[\w.]+)"'
    r'(?:.*?, "error": (?P<error>"(?:[^"\\\n]|\\.)*"))?',
    re.MULTILINE,
)
_FAILED, _STARTING = "controller failed", "controller starting"


@dataclass(frozen=True, repr=False)
class LogEntry:
    """A line that a controller has logged, which may contain secrets. ``time`` is Unix time on the machine's clock."""

    controller: str
    time: float
    message: str
    error: str

    @property
    def is_failure(self) -> bool:
        """Whether the controller stopped with ``error``. Talos starts it again after a backoff."""
        return self.message == _FAILED


async def read_log(client: Client, controller: str) -> list[LogEntry]:
    """Return the recent lines of the controllers whose name matches a pattern, oldest first. Raises TalosError."""
    log = await client.logs("controller-runtime", tail=_TAIL)
    return [
        # The log has whole milliseconds.
        LogEntry(
            line["name"],
            datetime.fromisoformat(line["time"]).timestamp() + 0.001,
            line["message"],
            json.loads(line["error"] or '""'),
        )
        for line in _ENTRY.finditer(log)
        if re.fullmatch(controller, line["name"])
    ]


def current_failure(log: Sequence[LogEntry]) -> LogEntry | None:
    """Return the failure of a controller that has not restarted since."""
    last = {entry.controller: entry for entry in log if entry.message in (_FAILED, _STARTING)}
    return next((entry for entry in last.values() if entry.is_failure), None)


async def failure(client: Client, controller: str, what: str) -> Unmet | None:
    """Return the error of a controller that has failed and not restarted yet. Raises TalosError.

    ``controller`` is a pattern for its name, and ``what`` names its input for the user. The error is final if it
    follows the last config change. During a boot, a controller may only be too early.
    """
    failed = current_failure(await read_log(client, controller))
    if failed is None:
        return None
    config = await active_config(client)
    final = config is not None and config.version != "1" and failed.time >= config.changed
    hint = "revert or correct the change and run `up` again; do not reboot the node before that"
    return Unmet(f"Talos cannot render {what}: {redact(failed.error)}", hint, final=final)
