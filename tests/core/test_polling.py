"""The one polling loop."""

from unittest.mock import AsyncMock

import pytest

from talos_stacks.core.concurrency import poll


@pytest.mark.parametrize(("limits", "last"), [({}, 3), ({"attempts": 2}, 2), ({"timeout": 0}, 1)])
async def test_polling_ends_with_the_awaited_result_or_with_the_last_one(limits, last):
    query = AsyncMock(side_effect=[1, 2, 3, 4])
    assert await poll(query, until=lambda number: number == 3, interval=0, **limits) == query.await_count == last


async def test_error_ends_the_polling():
    with pytest.raises(KeyError):
        await poll(AsyncMock(side_effect=[0, KeyError, 1]), until=bool, interval=0)
