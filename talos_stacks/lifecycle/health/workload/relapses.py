"""Find the workloads that have come back after a node's change, and have lost pods since.

A rollout can collect thousands of workloads, so it does not read them one by one. It lists each built-in kind, and the
pods of each DaemonSet and each operator. Only the workloads for which those lists show too few pods get a closer look.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.controllers import Controllers, controllers_of
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.pods import is_serving
from talos_stacks.lifecycle.health.workload.baseline import Baseline
from talos_stacks.lifecycle.health.workload.counting import is_long_running


class ReadyPods:
    """How many ready pods some workloads have now."""

    def __init__(self) -> None:
        self._counts: Counter[Reference] = Counter()
        self._nodes: dict[Reference, set[str]] = defaultdict(set)

    @classmethod
    async def read(cls, api: Client, baselines: Collection[Baseline]) -> "ReadyPods":
        """Count the pods of these workloads. Raises KubernetesError."""
        ready, controllers = cls(), Controllers(api)
        for kind in sorted({item.controller.kind for item in baselines if _reports_count(item)}):
            async for controller in controllers.of_kind(kind):
                ready._counts[controller.reference] = controller.reported_ready
        for (namespace, selector), references in _group_by_query(baselines).items():
            async for pod in controllers.select_pods(namespace, selector):
                if is_serving(pod) and is_long_running(pod):
                    for reference in references.intersection(controllers_of(pod)):
                        ready._counts[reference] += 1
                        ready._nodes[reference].add(pod["spec"]["nodeName"])
        return ready

    def meets(self, baseline: Baseline, node_name: str) -> bool:
        """Return whether a workload has enough pods. ``node_name`` is where a DaemonSet or a static pod needs one."""
        if baseline.is_per_node:
            return node_name in self._nodes[baseline.controller]
        return self._counts[baseline.controller] >= baseline.ready


def _reports_count(baseline: Baseline) -> bool:
    return baseline.controller.group == "apps" and not baseline.is_per_node


def _group_by_query(baselines: Iterable[Baseline]) -> dict[tuple[str, str], set[Reference]]:
    """Return the other workloads by the namespace and the label selector that find their pods."""
    queries: dict[tuple[str, str], set[Reference]] = defaultdict(set)
    for baseline in baselines:
        reference = baseline.controller
        if baseline.selector and not baseline.is_per_node:  # The label's key finds all pods of that operator.
            queries["", baseline.selector.partition("=")[0]].add(reference)
        elif not _reports_count(baseline):
            queries[reference.namespace, baseline.selector].add(reference)
    return queries
