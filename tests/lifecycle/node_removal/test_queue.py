"""Retirements run one at a time and in order, whenever Pulumi starts them."""

import asyncio

import pytest

from talos_stacks.lifecycle.node_removal.order import ARRIVAL_SECONDS, RetirementQueue

DURATION = 10


class Retirements:
    """``started`` has the virtual time at which each node got the slot."""

    def __init__(self, clock):
        self._clock = clock
        self._queue = RetirementQueue()
        self.started = {}

    async def run(self, name, order, *, arrival=0, probe_seconds=0, is_up=True, error=None):
        async def probe():
            await asyncio.sleep(probe_seconds)
            return is_up

        await asyncio.sleep(arrival)
        async with asyncio.timeout(10 * DURATION), self._queue.slot(name, list(order), probe):
            self.started[name] = self._clock.now
            await asyncio.sleep(DURATION)
            if error:
                raise error


@pytest.fixture
def retirements(virtual_clock):
    return Retirements(virtual_clock)


async def test_only_node_is_not_probed(retirements):
    await retirements.run("a", "a", probe_seconds=5)
    assert retirements.started == {"a": 0}


@pytest.mark.parametrize("arrivals", ["ab", "ba"])
async def test_first_node_starts_as_soon_as_all_have_arrived(retirements, arrivals):
    await asyncio.gather(*(retirements.run(name, "ab", arrival=time) for time, name in enumerate(arrivals)))
    assert retirements.started == {"a": 1, "b": 1 + DURATION}


async def test_node_that_is_down_goes_first_although_its_probe_is_slow(retirements):
    await asyncio.gather(retirements.run("a", "ab"), retirements.run("b", "ab", probe_seconds=5, is_up=False))
    assert retirements.started == {"b": 5, "a": 5 + DURATION}


async def test_late_node_waits_for_the_one_that_has_started(retirements):
    await asyncio.gather(retirements.run("a", "ab", arrival=ARRIVAL_SECONDS + 1), retirements.run("b", "ab"))
    assert retirements.started == {"b": ARRIVAL_SECONDS, "a": ARRIVAL_SECONDS + DURATION}


async def test_failure_is_raised_and_named_as_the_cause_by_all_later_nodes(retirements):
    order = ["w1", "w2", "w3"]
    error = ZeroDivisionError()
    runs = (retirements.run(name, order, error=error) for name in order)
    first, *later = await asyncio.gather(*runs, return_exceptions=True)
    assert first is error
    assert all("w1" in str(result) for result in later)
    assert list(retirements.started) == ["w1"]
