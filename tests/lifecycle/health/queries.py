"""Ask one machine of the cluster in memory, and set what its logs contain."""

import json
import time
from datetime import UTC, datetime

PREPARING = ("Preparing", None, "Running pre state")
UNKNOWN_CA = "x509: certificate signed by unknown authority"


async def check(memory, condition, name="cp1"):
    """Poll a condition once."""
    async with memory.client_pool() as client_pool:
        return await condition.unmet(client_pool, memory[name].ref)


async def ask(memory, query, *arguments, name="cp1"):
    """Call a function that takes a machine's client."""
    async with memory.client_pool() as client_pool:
        return await query(await client_pool.client(memory[name].ref), *arguments)


def seen(unmet):
    return unmet and unmet.seen


def set_log(memory, name, *lines):
    """Let only the service or container with this name have a log."""
    chunk = {"bytes": "\n".join(lines).encode()}
    memory.handlers["Logs"] = lambda _, request: [chunk] if request.id == name else []


def controller_line(controller, age, message="controller failed", error=""):
    """Return a line of the log controller-runtime that is ``age`` seconds old."""
    context = {"component": "controller-runtime", "controller": controller} | ({"error": error} if error else {})
    return f"{datetime.fromtimestamp(time.time() - age, UTC).isoformat()} INFO {message} {json.dumps(context)}"


def pull_error(image, cause=UNKNOWN_CA):
    return f'failed to pull image "{image}": failed to resolve reference "{image}": {cause}'


def pull_retry_line(image, cause=UNKNOWN_CA):
    return f"[talos] retrying error: {pull_error(image, cause)}"
