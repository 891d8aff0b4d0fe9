"""The status of a PodDisruptionBudget, and whether it allows an eviction.

Source: Kubernetes, pkg/registry/core/pod/storage/eviction.go.
"""

from collections.abc import Iterable, Sequence

from talos_stacks.simulator.machine.workloads.operator import Object, condition


def budget_status(budget: Object, pods: Iterable[Object]) -> Object:
    """Return the status of a budget, given the pods of its namespace."""
    selected, spec = [pod for pod in pods if _selects(budget, pod)], budget["spec"]
    healthy = sum(map(_is_ready, selected))
    desired = spec["minAvailable"] if "minAvailable" in spec else max(len(selected) - spec["maxUnavailable"], 0)
    return {
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": max(healthy - desired, 0),
        "expectedPods": len(selected),
        "conditions": [condition("DisruptionAllowed", is_true=healthy > desired)],
    }


def rejection_cause(pod: Object, budgets: Iterable[Object], pods: Sequence[Object]) -> str:
    """Return why a budget rejects the eviction of a pod, or an empty string."""
    budget = next((budget for budget in budgets if _selects(budget, pod)), None)
    if budget is None or pod["status"]["phase"] == "Pending" or "deletionTimestamp" in pod["metadata"]:
        return ""
    status = budget_status(budget, pods)
    healthy, desired = status["currentHealthy"], status["desiredHealthy"]
    if status["disruptionsAllowed"] or (not _is_ready(pod) and healthy >= desired > 0):
        return ""
    return (
        f"The disruption budget {budget['metadata']['name']} needs {desired} healthy pods and has {healthy} currently"
    )


def _selects(budget: Object, pod: Object) -> bool:
    selector, labels = budget["spec"]["selector"], pod["metadata"]["labels"]
    if not selector.get("matchLabels", {}).items() <= labels.items():
        return False
    return all(labels.get(term["key"]) in term["values"] for term in selector.get("matchExpressions", ()))


def _is_ready(pod: Object) -> bool:
    return condition("Ready", is_true=True) in pod["status"].get("conditions", ())
