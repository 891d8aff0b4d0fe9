"""The fake Talos provider's retries and timeouts."""

import asyncio

import pytest

from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.errors import Code
from talos_stacks.simulator.fake_providers.resource import ProviderError
from talos_stacks.simulator.fake_providers.talos import client


@pytest.mark.parametrize("hangs", [True, False])
async def test_resource_timeout_ends_the_retries(hangs: bool) -> None:
    async def call() -> str:
        if hangs:
            await asyncio.Event().wait()
        raise TalosError("cp-1", Code.UNKNOWN, "no space left on device")

    reason = "no answer" if hangs else "cp-1: no space left on device"
    seconds = client.timeout_of({"timeouts": {"update": "300ms"}}, "update")
    with pytest.raises(ProviderError, match=rf"Error: {reason}.*\(gave up after 0.3 s\)"):
        await client.retry(call, seconds, "Error")
