"""How long the removal of a silent machine waits for the control plane nodes of the same destroy."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from talos_stacks.core.internal_variables import CONTROL_PLANES_TO_RESET, RESET_CONTROL_PLANE
from talos_stacks.lifecycle.node_removal.reset_guard import ResetGuard
from talos_stacks.lifecycle.node_removal.steps import Erasure
from tests.lifecycle.node_removal.in_memory import membership


@pytest.mark.parametrize(("recorded", "seconds"), [("", 10), ("cp2", 0)])
async def test_silent_worker_waits_only_until_a_reset_is_known(memory, monkeypatch, recorded, seconds):
    async def remove_node(*_, on_reset=None):
        if on_reset is None:
            return Erasure.NOT_SEEN
        await asyncio.sleep(10)
        await on_reset(True)
        return Erasure.SEEN

    async def remove(name):
        await guard.remove(membership(memory, name), memory.credentials, memory.report)
        return memory.clock.now

    monkeypatch.setattr("talos_stacks.lifecycle.node_removal.reset_guard.remove_node", remove_node)
    store = AsyncMock(return_value="")
    guard = ResetGuard({CONTROL_PLANES_TO_RESET: "cp1", RESET_CONTROL_PLANE: recorded}, store)
    assert await asyncio.gather(remove("cp1"), remove("w1")) == [10, seconds]
    assert [call.args for call in store.await_args_list] == ([] if recorded else [("cp1",)])
