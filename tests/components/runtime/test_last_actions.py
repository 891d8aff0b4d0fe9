"""The actions that follow Pulumi's deletions."""

from unittest.mock import AsyncMock

import pulumi
import pytest
from pulumi.runtime import stack
from talos_stacks.components.runtime import sdk


async def test_failed_last_look_comes_before_the_ports_close_and_fails_the_program(monkeypatch):
    events = []
    monkeypatch.setattr(stack, "_wait_for_shutdown", stack._wait_for_shutdown)
    monkeypatch.setattr(stack, "_shutdown_callbacks", stack._shutdown_callbacks)
    monkeypatch.setattr(sdk, "_wait_for_pulumi", AsyncMock(side_effect=lambda: events.append("deletions")))

    async def look():
        events.append("look")
        raise pulumi.RunError("w1 is broken")

    def program():
        sdk.after_last_step(AsyncMock(side_effect=lambda: events.append("close ports")))
        sdk.after_last_step(look)

    with pytest.raises(pulumi.RunError, match="w1 is broken"):
        await stack.run_pulumi_func(program)
    assert events == ["deletions", "look", "close ports"]
