"""Which machines of workers the engine is given, without an engine."""

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest

from components.rollout import unhealthy_first as sick_first
from components.rollout.unhealthy_first import SickFirst
from tests.components.rollout.test_hooks import settle, stack


def registered(changed: asyncio.Event) -> list[asyncio.Future[Any]]:
    """Return when a healthy, a sick and a new worker are; the engine is done with the sick one at ``changed``."""
    queue = SickFirst(AsyncMock(sick_among=AsyncMock(return_value={"sick"})), {"healthy", "sick"})
    machine: Any = SimpleNamespace(resources=[SimpleNamespace(urn=SimpleNamespace(future=changed.wait))])
    queue.machines_are({"sick": machine})
    workers = (stack().workers[0].model_copy(update={"name": name}) for name in ("healthy", "sick", "new"))
    return [asyncio.ensure_future(pulumi.Output.from_input(queue.before(node)).future()) for node in workers]


async def test_a_healthy_worker_comes_after_a_sick_one_and_a_new_one_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sick_first, "LATE", None)
    changed = asyncio.Event()
    healthy, sick, new = registered(changed)
    await asyncio.wait_for(asyncio.gather(sick, new), 60)
    await settle()
    assert not healthy.done()
    changed.set()
    assert await asyncio.wait_for(healthy, 60) == []


async def test_a_sick_worker_that_takes_long_holds_nobody_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sick_first, "LATE", 0)
    assert await asyncio.wait_for(asyncio.gather(*registered(asyncio.Event())), 60) == [[], [], []]
