"""Run one async function inside a lab, whose addresses the test process cannot reach.

``Rehearsal.call`` and ``Rehearsal.monitor`` start this module with the function's module and name. The arguments arrive
as one line of JSON on standard input, which keeps credentials out of the process list. The result goes to standard
output as JSON.
"""

import asyncio
import json
import select
import sys
from importlib import import_module

READY = "ready\n"


def signal_ready() -> None:
    """Let the test that started this monitor continue."""
    sys.stdout.write(READY)
    sys.stdout.flush()


def is_stopped() -> bool:
    """Return whether the test has stopped this monitor, which it does by closing standard input."""
    return bool(select.select([sys.stdin], [], [], 0)[0])


def main(module: str, name: str) -> None:
    function = getattr(import_module(module), name)
    result = asyncio.run(function(*json.loads(sys.stdin.readline())))
    json.dump(result, sys.stdout, default=vars)


if __name__ == "__main__":
    main(*sys.argv[1:])
