"""Find the PodDisruptionBudgets that would block a drain."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.nodes import nodes

_BUDGETS = "/apis/policy/v1/poddisruptionbudgets"
_OPERATORS = {"In": "in", "NotIn": "notin"}


@dataclass(frozen=True)
class Budget:
    """A PodDisruptionBudget that allows no disruption, with its pod counts and the Nodes that run its pods."""

    namespace: str
    name: str
    healthy: int
    desired: int
    nodes: tuple[str, ...]

    def __str__(self) -> str:
        counts = f"{self.healthy} healthy, {self.desired} required"
        return f"{self.namespace}/{self.name}: {counts} (pods on {', '.join(self.nodes)})"


async def blocking_budgets(client: Client, addresses: Collection[str]) -> list[Budget]:
    """Return the budgets that block evictions from the Nodes at these addresses. Raises KubernetesError."""
    to_drain = {node.name for node in await nodes(client) if node.addresses & set(addresses)}
    blocking = []
    for budget in (await client.get(_BUDGETS))["items"]:
        status = budget.get("status") or {}
        if status.get("disruptionsAllowed", 0) or not status.get("expectedPods"):
            continue
        namespace = budget["metadata"]["namespace"]
        selector = ",".join(_selector_terms(budget["spec"].get("selector") or {}))
        pods = await client.get(f"/api/v1/namespaces/{namespace}/pods", labelSelector=selector)
        if affected := to_drain & {pod["spec"].get("nodeName", "") for pod in pods["items"]}:
            counts = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
            blocking.append(Budget(namespace, budget["metadata"]["name"], *counts, tuple(sorted(affected))))
    return blocking


def _selector_terms(selector: Mapping[str, Any]) -> Iterator[str]:
    """Yield the terms of a label selector in query syntax. A selector without terms matches every pod."""
    for key, value in (selector.get("matchLabels") or {}).items():
        yield f"{key}={value}"
    for expression in selector.get("matchExpressions") or ():
        key, operator = expression["key"], expression["operator"]
        if operator in _OPERATORS:
            yield f"{key} {_OPERATORS[operator]} ({','.join(expression['values'])})"
        else:
            yield key if operator == "Exists" else f"!{key}"
