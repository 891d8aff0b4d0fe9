"""Consecutive waits share their connections only inside a block, and only within one task."""

import asyncio
from contextlib import asynccontextmanager
from unittest.mock import Mock

from talos_stacks.lifecycle.health.polling import NODE_PROBE, WaitOptions, shared_connections

CREDENTIALS = Mock()
DEFAULTS = WaitOptions()


async def connect(wait_options=DEFAULTS, credentials=CREDENTIALS):
    """Return the connection that one wait would use."""

    @asynccontextmanager
    async def connection():
        opened = Mock(is_open=True)
        yield opened
        opened.is_open = False

    async with wait_options.client_pool(credentials) as client_pool:
        return await client_pool.cached_client("cp1", connection)


async def test_connection_is_reused_until_the_block_ends():
    async with shared_connections():
        first = await connect()
        assert await connect() is first
        assert first.is_open
    assert not first.is_open
    later = await connect()
    assert later is not first and not later.is_open


async def test_other_timeouts_and_credentials_get_their_own_connection():
    async with shared_connections():
        first = await connect()
        assert await connect(NODE_PROBE) is not first
        assert await connect(credentials=Mock()) is not first


async def test_task_that_may_outlive_the_block_gets_its_own_connection():
    async with shared_connections():
        first = await connect()
        assert await asyncio.create_task(connect()) is not first
