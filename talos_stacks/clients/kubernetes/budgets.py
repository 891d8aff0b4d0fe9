"""Find the PodDisruptionBudgets that would block a drain."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.drain import is_evictable
from talos_stacks.clients.kubernetes.nodes import nodes
from talos_stacks.clients.kubernetes.pods import is_finished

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
    is_degraded: bool = True
    """Some of its pods are unhealthy. Otherwise its operator may relax it once a Node is cordoned."""

    def __str__(self) -> str:
        counts = f"{self.healthy} healthy, {self.desired} required"
        return f"{self.namespace}/{self.name}: {counts} (pods on {', '.join(self.nodes)})"


async def blocking_budgets(client: Client, addresses: Collection[str]) -> list[Budget]:
    """Return the budgets that block evictions from the ready Nodes at these addresses now. Raises KubernetesError."""
    to_drain = {node.name for node in await nodes(client) if node.ready and node.addresses & set(addresses)}
    blocking = []
    for budget in (await client.get(_BUDGETS))["items"]:
        status = budget.get("status") or {}
        if status.get("disruptionsAllowed", 0) or not status.get("expectedPods"):
            continue
        namespace, name = budget["metadata"]["namespace"], budget["metadata"]["name"]
        selector = ",".join(_selector_terms(budget["spec"].get("selector") or {}))
        pods = (await client.get(f"/api/v1/namespaces/{namespace}/pods", labelSelector=selector))["items"]
        if affected := to_drain & {pod["spec"].get("nodeName", "") for pod in pods if _is_protected(pod, budget)}:
            healthy, desired = status.get("currentHealthy", 0), status.get("desiredHealthy", 0)
            is_degraded = has_unhealthy_pods(status, finished=sum(map(is_finished, pods)))
            blocking.append(Budget(namespace, name, healthy, desired, tuple(sorted(affected)), is_degraded))
    return blocking


def has_unhealthy_pods(status: Mapping[str, Any], *, finished: int = 0) -> bool:
    """Return whether a budget's status shows unhealthy pods, other than the ``finished`` ones that it selects."""
    return bool(status.get("currentHealthy", 0) + finished < status.get("expectedPods", 0))


def _is_protected(pod: Mapping[str, Any], budget: Mapping[str, Any]) -> bool:
    """Return whether an exhausted budget holds a drain up at this pod (pkg/registry/core/pod/storage/eviction.go)."""
    status = pod.get("status") or {}
    if not is_evictable(pod) or status.get("phase") == "Pending" or "deletionTimestamp" in pod["metadata"]:
        return False
    if not any(item["type"] == "Ready" and item["status"] != "True" for item in status.get("conditions") or ()):
        return True
    if budget["spec"].get("unhealthyPodEvictionPolicy") == "AlwaysAllow":
        return False
    return not budget["status"].get("currentHealthy", 0) >= budget["status"].get("desiredHealthy", 0) > 0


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
