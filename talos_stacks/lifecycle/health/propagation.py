"""Check whether Talos's controllers have acted on a changed resource, or fail on the configuration.

ApplyConfiguration returns once the configuration is stored. Controllers then derive resources from it and restart
services, so for a while the old processes still run and report that they are healthy.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.errors import redact
from talos_stacks.clients.talos.models import Resource
from talos_stacks.lifecycle.health import clocks
from talos_stacks.lifecycle.health.unmet import Unmet

SETTLE = 0.5
"""Seconds to wait after an apply before the first health check.

Nothing shows whether the first controllers have seen the configuration yet. They only copy values in memory, which
took 7 ms on a real machine. Every later step is observed.
"""
_MAX_CONTROLLER_DELAY = 120.0  # seconds that a controller can take
_CLOCK_RESOLUTION = 2.0  # seconds


async def active_config(client: Client) -> Resource | None:
    """Return the resource of the machine config that is in effect. Raises TalosError."""
    return (await client.resources("config", "MachineConfigs.config.talos.dev")).get("v1alpha1")


def changed_since(source: Resource, moment: float) -> bool:
    """Return whether a resource was updated after a moment on the machine's clock. Its creation does not count."""
    return source.version != "1" and source.changed > moment


async def is_pending(client: Client, source: Resource, acted: float) -> bool:
    """Return whether a resource has just changed, and its controller last ``acted`` before that.

    Only a recent change counts: if NTP steps the clock back, an old change looks newer than its effect.
    """
    return changed_since(source, acted) and await is_recent(client, source.changed)


async def is_recent(client: Client, moment: float) -> bool:
    """Return whether a controller may still be reacting to what happened at a moment on the machine's clock.

    Only os:admin may read that clock. Without it, a line of the log can still show that the moment is long past.
    Raises TalosError.
    """
    now = await clocks.node_time(client)
    if now is None:
        return all(entry.time - moment <= _MAX_CONTROLLER_DELAY for entry in await read_log(client, ".+"))
    return -_CLOCK_RESOLUTION <= now.timestamp() - moment <= _MAX_CONTROLLER_DELAY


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

    A controller that fails keeps its last good output, so the old processes run on and the node looks healthy. After
    the next reboot it has no output at all. The only evidence is Talos's log, because an output that stays the same can
    be right.
    """
    failed = current_failure(await read_log(client, controller))
    if failed is None:
        return None
    config = await active_config(client)
    final = config is not None and config.version != "1" and failed.time >= config.changed
    hint = "revert or correct the change and run `up` again; do not reboot the node before that"
    return Unmet(f"Talos cannot render {what}: {redact(failed.error)}", hint, final=final)
