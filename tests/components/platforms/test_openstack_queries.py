"""An answer of Nova that decides nothing is not taken for a "no"."""

from unittest.mock import AsyncMock, Mock

import httpx
import pytest
from talos_stacks.components.nodes.openstack import queries

from talos_stacks.clients.openstack import Cloud, Session


@pytest.fixture
def warnings(monkeypatch):
    lines = []
    monkeypatch.setattr("pulumi.log.warn", lines.append)
    return lines


@pytest.fixture
def nova(monkeypatch):
    """Return the queries of a cloud that always gives one response."""

    def answering(status, body):
        session = Session(Cloud("https://cloud.example", "one", insecure=True, auth={}))
        monkeypatch.setattr(session, "call", AsyncMock(return_value=httpx.Response(status, json=body)))
        monkeypatch.setattr(queries, "open_session", AsyncMock(return_value=session))
        return queries.Queries(Mock(), Mock(), Mock())

    return answering


@pytest.mark.parametrize(
    ("status", "power_state", "is_running"),
    [("ACTIVE", 1, True), ("SHUTOFF", 4, False), ("ERROR", 0, False), ("ERROR", 1, None), ("UNKNOWN", 0, None)],
)
async def test_server_that_may_still_run_does_not_count_as_off(nova, warnings, status, power_state, is_running):
    server = {"status": status, "OS-EXT-STS:power_state": power_state}
    assert await nova(200, {"server": server}).is_running("w1") is is_running
    assert bool(warnings) is (is_running is None)


@pytest.mark.parametrize(("status", "is_lost", "warns"), [(200, False, False), (404, True, False), (503, False, True)])
async def test_unchecked_server_group_is_reported(nova, warnings, status, is_lost, warns):
    assert (await nova(status, {}).has_lost_server_group("group"), bool(warnings)) == (is_lost, warns)
