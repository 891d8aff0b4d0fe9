"""Let consecutive waits of one task use the same connections and Kubernetes credentials."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from contextvars import ContextVar
from dataclasses import dataclass, field

from talos_stacks.clients.talos.pool import ClientPool


@dataclass
class _Block:
    task: object
    pools: list[ClientPool] = field(default_factory=list)


_BLOCK: ContextVar[_Block | None] = ContextVar("shared connections", default=None)


@contextlib.asynccontextmanager
async def shared_connections() -> AsyncIterator[None]:
    """Keep the client pools of this task's waits open until the block ends. Other tasks use their own.

    No node may change inside the block: an open connection survives a firewall or CA that blocks new ones.
    """
    block = _Block(asyncio.current_task())
    token = _BLOCK.set(block)
    try:
        yield
    finally:
        _BLOCK.reset(token)
        for pool in block.pools:
            await pool.__aexit__()


def share(new: ClientPool) -> contextlib.AbstractAsyncContextManager[ClientPool]:
    """Return the unused pool ``new``, or inside `shared_connections` the block's pool with the same settings."""
    block = _BLOCK.get()
    if block is None or block.task is not asyncio.current_task():
        return new
    for pool in block.pools:
        if pool.has_settings_of(new):
            return contextlib.nullcontext(pool)
    block.pools.append(new)
    return contextlib.nullcontext(new)
