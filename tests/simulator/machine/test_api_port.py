"""The API port sends its pending responses before it closes, however slow the host is."""

import asyncio
from types import SimpleNamespace
from typing import Any, cast

from talos_stacks.simulator.machine.apid import ApiPort


async def test_port_closes_only_after_in_flight_calls_finish() -> None:
    port = ApiPort(cast(Any, SimpleNamespace()), {})
    with port.track_call():
        with port.track_call():
            closing = asyncio.create_task(port.close_gracefully())
        for _ in range(100):
            await asyncio.sleep(0)
        assert not closing.done()
    await closing
