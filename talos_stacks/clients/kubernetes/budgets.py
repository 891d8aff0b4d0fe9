"""Disruption budgets that allow no eviction now, of pods on Nodes that are to be emptied."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.nodes import nodes

_BUDGETS = "/apis/policy/v1/poddisruptionbudgets"
_OPERATORS = {"In": "in", "NotIn": "notin"}


@dataclass(frozen=True)
class Budget:
    """A budget that is used up: how many of its pods are healthy, how many must be, and on which Nodes they are."""

    namespace: str
    name: str
    healthy: int
    wanted: int
    nodes: tuple[str, ...]

    def __str__(self) -> str:
        """One line."""
        numbers = f"{self.healthy} of its pods are healthy and {self.wanted} must be"
        return f"{self.namespace}/{self.name}: {numbers} (on {', '.join(self.nodes)})"


async def used_up(client: Client, addresses: Collection[str]) -> list[Budget]:
    """Return the budgets that let no pod go from the Nodes at these addresses; raises KubernetesError."""
    emptied = {node.name for node in await nodes(client) if node.addresses & set(addresses)}
    found = []
    for budget in (await client.get(_BUDGETS))["items"]:
        status = budget.get("status") or {}
        if status.get("disruptionsAllowed", 0) or not status.get("expectedPods"):
            continue
        namespace = budget["metadata"]["namespace"]
        selector = ",".join(_terms(budget["spec"].get("selector") or {}))
        pods = await client.get(f"/api/v1/namespaces/{namespace}/pods", labelSelector=selector)
        if on := emptied & {pod["spec"].get("nodeName", "") for pod in pods["items"]}:
            numbers = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
            found.append(Budget(namespace, budget["metadata"]["name"], *numbers, tuple(sorted(on))))
    return found


def _terms(selector: Mapping[str, Any]) -> Iterator[str]:
    """Yield the terms of a label selector as a query has them; none select every pod."""
    for key, value in (selector.get("matchLabels") or {}).items():
        yield f"{key}={value}"
    for each in selector.get("matchExpressions") or ():
        key, operator = each["key"], each["operator"]
        if operator in _OPERATORS:
            yield f"{key} {_OPERATORS[operator]} ({','.join(each['values'])})"
        else:
            yield key if operator == "Exists" else f"!{key}"
