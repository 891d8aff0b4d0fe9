"""Find a Talos controller that fails on the configuration.

Such a controller keeps its last good output, so the old processes run on and the node looks healthy. After the next
reboot it has no output at all. The only evidence is Talos's log, because an output that stays the same can be right.
"""

import re
from datetime import datetime

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import redact
from talos_stacks.clients.talos.models import Resource
from talos_stacks.clients.talos.unmet import Unmet

_TAIL = 3000  # lines; a failed controller logs again at least every 90 s
_EVENT = re.compile(
    r'^(?P<time>\S+) \S+ controller (?P<event>failed|starting) \{.*"controller": "(?P<name>[\w.]+)"'
    r'(?:, "error": "(?P<error>(?:[^"\\]|\\.)*)")?',
    re.MULTILINE,
)


async def failure(client: Client, controller: str, source: Resource, what: str) -> Unmet | None:
    """Return the error of a controller that has failed and not restarted yet. Raises TalosError.

    ``source`` is the changed resource that the controller reads, and ``what`` names it for the user.
    """
    log = await client.logs("controller-runtime", tail=_TAIL)
    events = [event for event in _EVENT.finditer(log) if event["name"] == controller]
    if not events or events[-1]["event"] != "failed":
        return None
    error = redact((events[-1]["error"] or "").replace('\\"', '"'))
    failed = datetime.fromisoformat(events[-1]["time"]).timestamp() + 0.001  # the log has whole milliseconds
    hint = "revert or correct the change and run `up` again; do not reboot the node before that"
    return Unmet(f"Talos cannot render {what}: {error}", hint, final=failed >= source.changed)
