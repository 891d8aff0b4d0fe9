"""A program reads its own stack while Pulumi writes the checkpoint."""

from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.foundation.foundation import find_aliases
from talos_stacks.components.runtime import sdk

FAILED = "invocation of pulumi:pulumi:readStackOutputs returned an error: failed to load checkpoint:"


@pytest.fixture
def invoke(monkeypatch):
    monkeypatch.setattr(sdk, "_PAUSES", (0, 0))
    monkeypatch.setattr(pulumi.runtime, "invoke_async", mock := AsyncMock())
    return mock


async def test_foundation_repeats_a_read_that_coincides_with_a_write(invoke):
    invoke.side_effect = [Exception(f"{FAILED} EOF"), {}]
    assert await find_aliases("staging", None) == []
    assert invoke.await_count == 2


@pytest.mark.parametrize(("cause", "reads"), [("EOF", 3), ("permission denied", 1)])
async def test_lasting_error_is_raised(invoke, cause, reads):
    invoke.side_effect = Exception(f"{FAILED} {cause}")
    with pytest.raises(Exception, match=cause):
        await sdk.read_resource_outputs()
    assert invoke.await_count == reads
