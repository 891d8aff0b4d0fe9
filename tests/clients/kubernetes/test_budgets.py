"""Which budgets let no pod go from Nodes that are to be emptied."""

from typing import Any

import pytest

from talos_stacks.clients.kubernetes import budgets
from tests.clients.kubernetes.server import Api, node, pod


def budget(allowed: int, *, pods: int = 3, **selector: Any) -> dict[str, Any]:
    status = {"disruptionsAllowed": allowed, "expectedPods": pods, "currentHealthy": 2, "desiredHealthy": 2}
    return {"metadata": {"name": "web", "namespace": "default"}, "spec": {"selector": selector}, "status": status}


def api(*found: dict[str, Any]) -> Api:
    nodes = {name: node(name, address) for name, address in {"a": "192.0.2.1", "b": "192.0.2.2"}.items()}
    return Api(nodes=nodes, pods=[pod("web-1", "a")], budgets=list(found))


async def used_up(server: Api, *addresses: str) -> list[str]:
    async with server.client() as client:
        return [str(each) for each in await budgets.used_up(client, addresses)]


@pytest.mark.parametrize(
    ("found", "address", "said"),
    [
        (budget(0), "192.0.2.1", ["default/web: 2 of its pods are healthy and 2 must be (on a)"]),
        (budget(0), "192.0.2.2", []),
        (budget(1), "192.0.2.1", []),
        (budget(0, pods=0), "192.0.2.1", []),
    ],
)
async def test_a_budget_counts_that_is_used_up_by_pods_of_those_nodes(
    found: Any, address: str, said: list[str]
) -> None:
    assert await used_up(api(found), address) == said


async def test_its_pods_are_asked_for_by_its_selector() -> None:
    expressions = [
        {"key": "tier", "operator": "In", "values": ["a", "b"]},
        {"key": "old", "operator": "DoesNotExist"},
        {"key": "new", "operator": "Exists"},
    ]
    server = api(budget(0, matchLabels={"app": "web"}, matchExpressions=expressions))
    await used_up(server, "192.0.2.1")
    assert server.selectors == ["app=web,tier in (a,b),!old,new"]
