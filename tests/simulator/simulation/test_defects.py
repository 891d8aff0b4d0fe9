"""An exception anywhere in the simulator becomes a ``defect`` in the journal."""

import asyncio
import logging
import threading
from unittest.mock import AsyncMock

import pytest
import pytest_asyncio
from grpclib.exceptions import StreamTerminatedError

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.servicer import Call
from talos_stacks.simulator.journal import Journal
from talos_stacks.simulator.lab import defects
from talos_stacks.simulator.lab.server import respond

pytestmark = pytest.mark.asyncio


@pytest_asyncio.fixture
async def next_defect(tmp_path, monkeypatch):
    monkeypatch.setattr(defects, "_AWAITED_WITHIN", 0)
    queue = asyncio.Queue()
    with Journal(tmp_path / "journal.jsonl") as journal, defects.recording_defects(journal):
        journal.watch(lambda entry: queue.put_nowait(entry["what"]))
        yield lambda: asyncio.wait_for(queue.get(), 30)


async def fail(key="unseen"):
    raise KeyError(key)


async def test_only_a_task_that_nothing_awaits_is_a_defect(next_defect):
    with pytest.raises(KeyError):
        await asyncio.create_task(fail("handled"))
    kept = asyncio.create_task(fail())
    assert await next_defect() == "KeyError: 'unseen'" and kept.done()


async def test_exception_in_a_thread_is_a_defect(next_defect):
    thread = threading.Thread(target={}.pop, args=["thread"])
    thread.start()
    thread.join()
    assert await next_defect() == "KeyError: 'thread'"


async def test_exception_in_a_control_request_is_a_defect_but_a_wrong_request_is_not(next_defect):
    assert "error" in await respond({"fail": fail}, b'{"request": "fail", "unknown": 1}')
    assert "error" in await respond({"fail": fail}, b'{"request": "fail"}')
    assert await next_defect() == "KeyError: 'unseen'"


async def test_exception_in_a_handler_is_a_defect_but_a_lost_connection_is_not(next_defect):
    for error in (ConnectionResetError(), StreamTerminatedError(), KeyError("handler")):
        logging.getLogger("grpclib.server").error("Application error", exc_info=error)
    assert await next_defect() == "KeyError: 'handler'"


async def test_fake_provider_reports_its_exception(monkeypatch):
    requests = {}
    monkeypatch.setattr(control, "call", lambda request, what: requests.update({request: what}))
    with pytest.raises(ConnectionAbortedError):
        async with Call(AsyncMock(**{"abort.side_effect": ConnectionAbortedError})):
            await fail()
    assert requests["defect"].startswith("the fake provider failed: KeyError at ")
