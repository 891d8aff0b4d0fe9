"""Longhorn, with its default ``node-drain-policy``. A cordon releases a node, unless it has a volume's last replica.

Source: longhorn-manager v1.12.1, syncInstanceManagerPDB in controller/instance_manager_controller.go and
ListVolumePDBProtectedHealthyReplicasRO in datastore/longhorn.go.
"""

from collections.abc import Iterable, Iterator

from talos_stacks.simulator.machine.longhorn_disk import DISK_NAME
from talos_stacks.simulator.machine.storage import PodState, StorageNode
from talos_stacks.simulator.machine.workloads.operator import (
    Object,
    Operator,
    condition,
    controller,
    stable_id,
    timestamp,
)

API_VERSION = "longhorn.io/v1beta2"
_ATTACHED, _DETACHED = "data", "archive"


class Longhorn(Operator):
    """Every node has one disk and one instance manager."""

    system, namespace = "longhorn", "longhorn-system"

    def volumes(self) -> Iterator[Object]:
        """Yield an attached Volume with a replica on every node, and the Volume of the ``detached-replica`` fault."""
        robustness = "healthy" if self._is_healthy else "degraded" if self._healthy else "faulted"
        status = {"state": "attached", "robustness": robustness}
        yield self._object(_ATTACHED, {"numberOfReplicas": len(self._snapshot)}, status)
        if replicas := len(self._storage.detached):
            yield self._object(
                _DETACHED, {"numberOfReplicas": replicas}, {"state": "detached", "robustness": "unknown"}
            )

    def replicas(self) -> Iterator[Object]:
        """Yield the Replicas. A stopped one still looks healthy after its disk was erased."""
        for name, since in self._snapshot.items():
            status = {"currentState": "running", "instanceManagerName": _instance_manager(name)}
            yield self._replica(_ATTACHED, name, since, status)
        for name, since in self._storage.detached.items():
            yield self._replica(_DETACHED, name, since, {"currentState": "stopped"})

    def nodes(self) -> Iterator[Object]:
        """Yield Longhorn's Nodes. One with a replica outlives its Kubernetes Node (node/validator.go)."""
        for name in dict.fromkeys((*self._storage.nodes, *self._storage.detached)):
            node = self._storage.nodes.get(name)
            hostname = node.hostname if node else name
            ready = condition("Ready", is_true=bool(node and node.is_up))
            schedulable = condition("Schedulable", is_true=hostname not in self._storage.cordoned)
            spec: Object = {"name": hostname, "disks": {}}
            status: Object = {"conditions": [ready, schedulable], "diskStatus": {}}
            if disk := self._storage.longhorn_disks[name].spec:
                spec["disks"][DISK_NAME] = disk
                status["diskStatus"][DISK_NAME] = self._disk_status(name, is_up=bool(node and node.is_up))
            yield self._object(hostname, spec, status)

    def pods(self) -> Iterator[Object]:
        """Yield the instance managers."""
        for name, node in self._storage.nodes.items():
            if self._state(node) is not PodState.PENDING:
                owner = controller(API_VERSION, "InstanceManager", _instance_manager(name))
                yield self._pod(owner["name"], node, _labels(node), owner)

    def budgets(self) -> Iterator[Object]:
        """Yield a budget for each running instance manager that no cordon has released. It has no owner or labels."""
        for name, node in self._storage.nodes.items():
            is_released = self._storage.is_cordon_noticed(node) and not self._has_last_replica(name)
            if self._state(node) is PodState.RUNNING and not is_released:
                spec = {"minAvailable": 1, "selector": {"matchLabels": _labels(node)}}
                yield self._object(_instance_manager(name), spec, {})

    def _disk_status(self, machine: str, *, is_up: bool) -> Object:
        """An erased disk keeps its recorded UUID. Only the node's own manager can see that the disk has another."""
        erased_at = self._storage.longhorn_disks[machine].erased_at
        ready = condition("Ready", is_true=is_up and erased_at is None)
        if erased_at is None:
            return {"diskUUID": self._disk(machine, self._now), "conditions": [ready]}
        if is_up:
            ready |= {"reason": "DiskFilesystemChanged", "message": "the disk has another UUID than the recorded one"}
        return {"diskUUID": self._disk(machine, erased_at), "conditions": [ready]}

    def _has_last_replica(self, cordoned: str) -> bool:
        healthy = [name for name, node in self._storage.nodes.items() if node.healthy_since is not None]
        return any(
            cordoned in holders and not self._is_protected(holders) for holders in (healthy, self._storage.detached)
        )

    def _is_protected(self, holders: Iterable[str]) -> bool:
        nodes = filter(None, map(self._storage.nodes.get, holders))
        return any(
            self._state(node) is PodState.RUNNING and node.hostname not in self._storage.cordoned for node in nodes
        )

    def _replica(self, volume: str, machine: str, since: float | None, status: Object) -> Object:
        node, healthy_at = self._storage.nodes.get(machine), "" if since is None else timestamp(since)
        spec = {
            "volumeName": volume,
            "nodeID": node.hostname if node else machine,
            "diskID": self._disk(machine, self._now if since is None else since),
            "diskPath": (self._storage.longhorn_disks[machine].spec or {}).get("path", ""),
            "healthyAt": healthy_at,
            "lastHealthyAt": healthy_at,
            "failedAt": "",
        }
        return self._object(f"{volume}-r-{machine}", spec, status)

    def _disk(self, machine: str, moment: float) -> str:
        return stable_id(machine, self._storage.count_erasures(machine, moment))


def _instance_manager(machine: str) -> str:
    return f"instance-manager-{stable_id(machine).replace('-', '')}"


def _labels(node: StorageNode) -> dict[str, str]:
    return {
        "longhorn.io/component": "instance-manager",
        "longhorn.io/data-engine": "v1",
        "longhorn.io/instance-manager-type": "aio",
        "longhorn.io/managed-by": "longhorn-manager",
        "longhorn.io/node": node.hostname,
    }
