"""Which nodes hold rollout slots together, and who is next."""

import asyncio

import pytest

from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.rollout.scheduler import Slots
from talos_stacks.state.differences import Group
from tests.components.rollout.support import settle

ORDER = RolloutOrder(tuple(Group({f"{zone}{number}": "worker" for number in (1, 2, 3)}, limit=2) for zone in "ab"))


class Requests:
    def __init__(self):
        self.slots = Slots(ORDER)
        self.tasks = {}

    async def add(self, *names, priority=0, exclusive=()):
        for name in names:
            self.tasks[name] = asyncio.create_task(self.slots.take(name, priority, lambda name=name: name in exclusive))
        await settle()

    async def holders(self):
        await settle()
        holders = [name for name in self.tasks if name in self.slots]
        assert all(self.tasks[name].done() for name in holders)
        return holders


@pytest.fixture
async def requests():
    requests = Requests()
    yield requests
    for task in requests.tasks.values():
        task.cancel()
    await asyncio.gather(*requests.tasks.values(), return_exceptions=True)


@pytest.mark.parametrize(
    ("names", "exclusive", "holders"),
    [
        (["a1", "a2", "a3"], [], ["a1", "a2"]),
        (["a1", "b1"], [], ["a1"]),
        (["a1", "a2"], ["a1"], ["a1"]),
        (["a1", "a2"], ["a2"], ["a1"]),
    ],
)
async def test_slots_are_shared_only_within_a_group_and_its_limit(requests, names, exclusive, holders):
    await requests.add(*names, exclusive=exclusive)
    assert await requests.holders() == holders
    assert not requests.tasks[names[-1]].done()
    requests.slots.release("a1")
    assert await requests.holders() == names[1:]
    assert [name for name in names if requests.tasks[name].result()] == exclusive


async def test_requests_are_served_by_priority_and_then_by_group(requests):
    await requests.add("a1", "b1", "a2", priority=1, exclusive=["a1"])
    await requests.add("b2", priority=0)
    for name in ("a1", "b2", "a2", "b1"):
        assert await requests.holders() == [name]
        requests.slots.release(name)


@pytest.mark.parametrize("is_granted_meanwhile", [False, True])
async def test_canceled_request_keeps_no_slot(requests, is_granted_meanwhile):
    await requests.add("a1", "b1", "b2", exclusive=["b1"])
    requests.tasks["b1"].cancel()
    if not is_granted_meanwhile:
        await settle()
    requests.slots.release("a1")
    assert await requests.holders() == ["b2"]
    assert requests.tasks["b1"].cancelled()
