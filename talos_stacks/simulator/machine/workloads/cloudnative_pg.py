"""CloudNativePG. It never releases a primary, but switches over to a replica once the primary's Node is cordoned.

Source: CloudNativePG v1.30.0, pkg/specs/poddisruptionbudget.go, and setPrimaryOnSchedulableNode in
internal/controller/replicas.go.
"""

from collections.abc import Iterator

from talos_stacks.simulator.machine.storage import PodState, ReplicatedStorage
from talos_stacks.simulator.machine.workloads.operator import Object, Operator, controller, pod_ip

API_VERSION = "postgresql.cnpg.io/v1"
_CLUSTER = "postgres"
_OWNER = controller(API_VERSION, "Cluster", _CLUSTER)


class CloudNativePG(Operator):
    """One Cluster, with an instance on every node."""

    system, namespace = "cloudnative-pg", "database"

    def __init__(self, storage: ReplicatedStorage, now: float) -> None:
        """Carry out a switchover or failover that is due."""
        super().__init__(storage, now)
        storage.primary = self._choose_primary()

    def clusters(self) -> Iterator[Object]:
        """Yield the Cluster."""
        primary = self._instance(self._storage.primary) if self._storage.primary else ""
        reported = {self._instance(name): since for name, since in self._healthy.items()}
        status = {
            "phase": "Cluster in healthy state" if self._is_healthy else "Waiting for the instances to become active",
            "readyInstances": len(reported),
            "currentPrimary": primary,
            "targetPrimary": primary,
            "instancesReportedState": {
                name: {"isPrimary": name == primary, "ip": pod_ip(since)} for name, since in reported.items()
            },
        }
        yield self._object(_CLUSTER, {"instances": len(self._snapshot)}, status)

    def pods(self) -> Iterator[Object]:
        """Yield the instances. One is ready once it has caught up."""
        for name, node in self._storage.nodes.items():
            labels = _selector("primary" if name == self._storage.primary else "replica") | {
                "cnpg.io/podRole": "instance"
            }
            yield self._pod(self._instance(name), node, labels, _OWNER, is_ready=node.healthy_since is not None)

    def budgets(self) -> Iterator[Object]:
        """Yield the primary's budget and, if there are several replicas, one that keeps all but one of them."""
        yield self._budget(f"{_CLUSTER}-primary", "primary", 1)
        replicas = len(self._storage.nodes) - 1
        if replicas > 1:
            yield self._budget(_CLUSTER, "replica", replicas - 1)

    def _choose_primary(self) -> str:
        nodes, primary = self._storage.nodes, self._storage.primary
        running = [name for name, node in nodes.items() if self._state(node) is PodState.RUNNING]
        ready = [name for name in running if nodes[name].healthy_since is not None]
        if primary not in running:
            return next(iter(ready), primary)
        # A switchover waits for an instance that is catching up, but not for one that has failed.
        if self._storage.is_cordon_noticed(nodes[primary]) and (ready == running or len(running) < len(nodes)):
            return next((name for name in ready if nodes[name].hostname not in self._storage.cordoned), primary)
        return primary

    def _instance(self, machine: str) -> str:
        return f"{_CLUSTER}-{self._storage.serials[machine]}"

    def _budget(self, name: str, role: str, available: int) -> Object:
        labels = {"cnpg.io/cluster": _CLUSTER, "app.kubernetes.io/managed-by": "cloudnative-pg"}
        spec = {"minAvailable": available, "selector": {"matchLabels": _selector(role)}}
        return self._object(name, spec, {}, labels=labels, ownerReferences=[_OWNER])


def _selector(role: str) -> dict[str, str]:
    return {"cnpg.io/cluster": _CLUSTER, "cnpg.io/instanceRole": role}
