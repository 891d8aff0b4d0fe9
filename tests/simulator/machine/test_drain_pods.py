"""The pods that Talos's own drain evicts, tested against a fake Kubernetes API."""

from types import SimpleNamespace
from typing import Any

import pytest

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.machine import drain
from talos_stacks.simulator.machine.http import Response
from tests.clients.kubernetes.server import Api, pod


async def drain_node(api: Api, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Drain the Node `a`, and return the pods that the journal reports as remaining."""
    remaining: list[str] = []
    session = SimpleNamespace(hostname="a", clock=Clock(1e9), record=lambda _, pods: remaining.extend(pods))
    async with api.client() as client:

        async def request(_: Any, path: str, method: str = "GET", body: object = None, headers: Any = None) -> Response:
            response = await client._http.request(method, path, json=body, headers=headers)
            return Response(response.status_code, response.content)

        monkeypatch.setattr(drain, "_request", request)
        monkeypatch.setattr(drain, "_POLL", 0)
        await drain.drain(session)
    return remaining


@pytest.mark.parametrize("name", ["operator", "successor"])
async def test_pods_are_listed_once(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    staying = [pod("daemon", "a", owner="DaemonSet"), pod("unmanaged", "a", owner="")]
    replacement = pod(name, "a", uid="another")
    api = Api(pods=[*staying, pod("operator", "a")], arrivals={"operator": replacement})
    assert await drain_node(api, monkeypatch) == []
    assert (api.evicted, api.pods) == (["operator"], [*staying, replacement])


@pytest.mark.parametrize(("refusals", "remaining"), [([429, 429], []), ([403], ["web"]), ([429] * 60, ["web"])])
async def test_only_budget_rejections_are_retried_for_five_minutes(
    monkeypatch: pytest.MonkeyPatch, refusals: list[int], remaining: list[str]
) -> None:
    api = Api(pods=[pod("web", "a")], refusals=list(refusals))
    assert await drain_node(api, monkeypatch) == remaining
    assert api.evicted == ([] if remaining else ["web"])
