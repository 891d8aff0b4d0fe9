"""Check for workloads that break on Talos or block a drain: anonymous probes and disruption budgets."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.clients.kubernetes.drain import has_unhealthy_pods
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import Finding, show
from talos_stacks.migration.kubeadm.kube_vip import find_kube_vip
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, Workload, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning
from talos_stacks.migration.kubeadm.static_pods import is_local_proxy

_HEALTH_URL = re.compile(r"https://\S*(:6443|(?i:kubernetes))\S*/(healthz|livez|readyz|version)\b")
_CREDENTIALS = re.compile(r"(?i)authorization|bearer|--cert\b|--token\b|--kubeconfig\b")
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")


def check_probes(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find pods that call an API server's health endpoints without credentials."""
    if _sets_anonymous_auth(cluster):
        return
    for workload in cluster.workloads:
        for container in workload.containers:
            if _probes_anonymously(container):
                location = location_of(workload.source, "containers", str(container.get("name")))
                message = "checks an API server's health anonymously, which Talos rejects"
                hint = "authenticate as the ServiceAccount kube-system/health-probe, which --out generates"
                yield blocker(location, message, hint, name_of(workload.source))


def check_endpoint_health(cluster: PreflightCluster) -> Iterator[Finding]:
    """Report that the load balancer's health check cannot be inspected from inside the cluster."""
    config = cluster.configuration
    has_own_holder = not all(map(is_local_proxy, cluster.other_pods))
    has_own_holder = has_own_holder or any(instance.api_address for instance in find_kube_vip(cluster))
    if config.endpoint and not _sets_anonymous_auth(cluster) and not has_own_holder:
        message = f"cannot determine how {show(config.endpoint)} checks the health of the API servers"
        hint = (
            "Talos rejects anonymous HTTPS checks, so check /readyz with the identity that --out generates, or else use"
            " a TCP check, then waive this"
        )
        yield unknown(config.location("controlPlaneEndpoint"), message, hint)


def _sets_anonymous_auth(cluster: PreflightCluster) -> bool:
    """Return whether --anonymous-auth is set. Talos then gets the same flag and behaves the same."""
    return "anonymous-auth" in cluster.arguments("apiServer")


def _probes_anonymously(container: Mapping[str, Any]) -> bool:
    for name in _PROBES:
        http_get = (container.get(name) or {}).get("httpGet") or {}
        if str(http_get.get("port")) == str(KUBERNETES_API_PORT) and not http_get.get("httpHeaders"):
            return True
    words = [str(word) for key in ("command", "args") for word in container.get(key) or ()]
    words += [str(variable.get("value", "")) for variable in container.get("env") or ()]
    for name in _PROBES:
        words += map(str, ((container.get(name) or {}).get("exec") or {}).get("command") or ())
    text = " ".join(words)
    return bool(_HEALTH_URL.search(text)) and not _CREDENTIALS.search(text)


def check_budgets(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find PodDisruptionBudgets that allow no eviction. The drain decides about one whose pods are healthy."""
    if not cluster.has_kind("PodDisruptionBudget"):
        hint = "pass the output of `kubectl get pdb -A -o yaml`, or --kubeconfig; waive this if there are none"
        yield unknown(INPUT, "no PodDisruptionBudgets were provided", hint)
    for budget in cluster.all("PodDisruptionBudget"):
        why = _blocking_reason(cluster, budget)
        if not why:
            continue
        problem, hint = blocker, "allow one disruption, or add a replica"
        status = budget.value.get("status") or {}
        if "expectedPods" in status and not has_unhealthy_pods(status):
            problem, hint = warning, f"unless its operator relaxes it after a cordon, {hint}"
        elif _allows_eviction_when_healthy(budget):
            hint = "wait until all its pods are healthy, or fix those that are not"
        yield problem(location_of(budget), f"allows no eviction: {why}", hint, name_of(budget))


def _allows_eviction_when_healthy(budget: Object) -> bool:
    """Return whether a budget's status shows that it allows an eviction once all pods are healthy."""
    status = budget.value.get("status") or {}
    return int(status.get("expectedPods", 0)) > int(status.get("desiredHealthy", 0))


def _blocking_reason(cluster: PreflightCluster, budget: Object) -> str:
    """Return why a budget allows no eviction, or "" if it allows one. Its status takes precedence over its spec."""
    spec, status = budget.value.get("spec") or {}, budget.value.get("status") or {}
    if "expectedPods" in status:
        if status.get("disruptionsAllowed") or not status["expectedPods"]:
            return ""
        return f"healthy pods: {status.get('currentHealthy', 0)}, required: {status.get('desiredHealthy', 0)}"
    max_unavailable, min_available = spec.get("maxUnavailable"), spec.get("minAvailable")
    if str(max_unavailable) in ("0", "0%"):
        return f"maxUnavailable is {max_unavailable}"
    if str(min_available) == "100%":
        return f"minAvailable is {min_available}"
    replicas = sum(_replicas(workload) for workload in cluster.workloads if _selects(budget, workload))
    if str(min_available).isdecimal() and 0 < replicas <= int(str(min_available)):
        return f"minAvailable is {min_available}, and there is no spare replica"
    return ""


def _replicas(workload: Workload) -> int:
    return int((workload.source.value.get("spec") or {}).get("replicas", 1))


def _selects(budget: Object, workload: Workload) -> bool:
    selector = ((budget.value.get("spec") or {}).get("selector") or {}).get("matchLabels") or {}
    namespaces = [(item.value.get("metadata") or {}).get("namespace") for item in (budget, workload.source)]
    return bool(selector) and namespaces[0] == namespaces[1] and selector.items() <= workload.labels.items()
