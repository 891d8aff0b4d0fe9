"""Finding PodDisruptionBudgets that would block a drain."""

from typing import Any

import pytest

from talos_stacks.clients.kubernetes.drain import blocking_budgets
from tests.clients.kubernetes.server import Api, node, pod


def budget(allowed: int, *, pods: int = 3, **selector: Any) -> dict[str, Any]:
    status = {"disruptionsAllowed": allowed, "expectedPods": pods, "currentHealthy": 2, "desiredHealthy": 2}
    return {"metadata": {"name": "web", "namespace": "default"}, "spec": {"selector": selector}, "status": status}


def api(*pdbs: dict[str, Any]) -> Api:
    nodes = {name: node(name, address) for name, address in {"a": "192.0.2.1", "b": "192.0.2.2"}.items()}
    return Api(nodes=nodes, pods=[pod("web-1", "a")], budgets=list(pdbs))


async def blocking(server: Api, *addresses: str) -> list[str]:
    async with server.client() as client:
        return [str(blocker) for blocker in await blocking_budgets(client, addresses)]


@pytest.mark.parametrize(
    ("pdb", "address", "expected"),
    [
        (budget(0), "192.0.2.1", ["default/web: 2 healthy, 2 required (pods on a)"]),
        (budget(0), "192.0.2.2", []),
        (budget(1), "192.0.2.1", []),
        (budget(0, pods=0), "192.0.2.1", []),
    ],
)
async def test_only_exhausted_budgets_with_pods_on_the_nodes_block(pdb: Any, address: str, expected: list[str]) -> None:
    assert await blocking(api(pdb), address) == expected


UNREADY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}


@pytest.mark.parametrize(
    ("member", "healthy", "spec", "blocks"),
    [
        (pod("p", "a", "DaemonSet"), 2, {}, False),
        (pod("p", "a", deletionTimestamp="2026-01-01T00:00:00Z"), 2, {}, False),
        (pod("p", "a") | {"status": {"phase": "Succeeded"}}, 2, {}, False),
        (pod("p", "a") | {"status": {"phase": "Pending"}}, 2, {}, False),
        (pod("p", "a") | {"status": UNREADY}, 2, {}, False),
        (pod("p", "a") | {"status": UNREADY}, 1, {}, True),
        (pod("p", "a") | {"status": UNREADY}, 1, {"unhealthyPodEvictionPolicy": "AlwaysAllow"}, False),
    ],
)
async def test_budget_blocks_only_through_a_pod_whose_eviction_it_rejects(member, healthy, spec, blocks) -> None:
    server = api(pdb := budget(0))
    server.pods, pdb["status"]["currentHealthy"] = [member], healthy
    pdb["spec"] |= spec
    assert bool(await blocking(server, "192.0.2.1")) is blocks


@pytest.mark.parametrize(("expected", "finished", "is_degraded"), [(2, 0, False), (3, 0, True), (3, 1, False)])
async def test_budget_is_degraded_only_by_unhealthy_pods(expected, finished, is_degraded) -> None:
    server = api(budget(0, pods=expected))
    server.pods += [pod("job", "a") | {"status": {"phase": "Succeeded"}}] * finished
    async with server.client() as client:
        assert [found.is_degraded for found in await blocking_budgets(client, ["192.0.2.1"])] == [is_degraded]


async def test_pods_are_listed_with_the_budgets_selector() -> None:
    expressions = [
        {"key": "tier", "operator": "In", "values": ["a", "b"]},
        {"key": "old", "operator": "DoesNotExist"},
        {"key": "new", "operator": "Exists"},
    ]
    server = api(budget(0, matchLabels={"app": "web"}, matchExpressions=expressions))
    await blocking(server, "192.0.2.1")
    assert server.selectors == ["app=web,tier in (a,b),!old,new"]
