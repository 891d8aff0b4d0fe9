"""The workloads of the mini API server: the operators of the health check presets, and their budgets."""

import math
import uuid
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, ClassVar, override

from talos_stacks.simulator.machine.storage import DISK_NAME, REACTION, PodState, ReplicatedStorage, StorageNode

POD_REPLACEMENT = 10.0  # simulated seconds

Object = dict[str, Any]
REPORT_INTERVAL = 60.0
"""Simulated seconds between status reports. This is Rook's default, and a bad case for the others."""
_EPOCH = datetime(2026, 1, 1, tzinfo=UTC)

ROOK_API = "ceph.rook.io/v1"
_OSD = "rook-ceph-osd"

LONGHORN_API = "longhorn.io/v1beta2"
_ATTACHED, _DETACHED = "data", "archive"

POSTGRES_API = "postgresql.cnpg.io/v1"
_CLUSTER = "postgres"


class DaemonSetRollout:
    """The pods of one DaemonSet. They change only when its status is read.

    Source: a recording of kube-proxy on Kubernetes 1.34. The pod on a dead Node never terminates, and counts against
    ``maxUnavailable`` until that Node is deleted.
    """

    def __init__(self) -> None:
        self._templates: dict[str, object] = {}  # by Node
        self._generation, self._step = 0, 0

    def advance(self, daemon_set: Mapping[str, Any], alive: Mapping[str, bool], now: float) -> dict[str, int]:
        """Replace the pods that are due, and return the status. ``alive`` has an entry for each Node."""
        template, generation = daemon_set["spec"].get("template"), daemon_set["metadata"]["generation"]
        step, available = int(now / POD_REPLACEMENT), sum(alive.values())
        elapsed = step - self._step if generation == self._generation else 0
        self._generation, self._step = generation, step
        self._templates = {name: self._templates.get(name, template) for name in alive}
        at_once = max(_max_unavailable(daemon_set["spec"], len(alive)) - (len(alive) - available), 0)
        outdated = [name for name in alive if alive[name] and self._templates[name] != template]
        self._templates |= dict.fromkeys(outdated[: at_once * elapsed], template)
        return {
            "currentNumberScheduled": len(alive),
            "desiredNumberScheduled": len(alive),
            "numberAvailable": available,
            "numberMisscheduled": 0,
            "numberReady": available,
            "numberUnavailable": len(alive) - available,
            "observedGeneration": generation,
            "updatedNumberScheduled": sum(current == template for current in self._templates.values()),
        }


def _max_unavailable(spec: Mapping[str, Any], nodes: int) -> int:
    strategy = spec.get("updateStrategy", {})
    if strategy.get("type") == "OnDelete":
        return 0
    limit = strategy.get("rollingUpdate", {}).get("maxUnavailable", 1)
    return math.ceil(nodes * int(limit.removesuffix("%")) / 100) if isinstance(limit, str) else int(limit)


class Operator(ABC):
    """An operator's objects at one moment. Their status is late, like a real operator's. Pods are current."""

    system: ClassVar[str]
    """The name of its health check preset."""
    namespace: ClassVar[str]

    def __init__(self, storage: ReplicatedStorage, now: float) -> None:
        self._storage, self._now = storage, now
        self._reported_at = now - now % REPORT_INTERVAL
        self._snapshot = storage.snapshot_at(self._reported_at)
        self._healthy = {name: since for name, since in self._snapshot.items() if since is not None}
        self._is_healthy = len(self._healthy) == len(self._snapshot)

    @abstractmethod
    def pods(self) -> Iterator[Object]:
        """Yield the pods."""

    @abstractmethod
    def budgets(self) -> Iterator[Object]:
        """Yield the PodDisruptionBudgets, without a status."""

    def _state(self, node: StorageNode) -> PodState:
        return node.pod_state(self.system, self._now)

    def _object(self, name: str, spec: Object, status: Object, **metadata: Any) -> Object:
        metadata = {"namespace": self.namespace, "name": name, **metadata}
        return {"metadata": metadata, "spec": spec, "status": status}

    def _pod(
        self, name: str, node: StorageNode, labels: Mapping[str, str], owner: Object, *, is_ready: bool = True
    ) -> Object:
        """Return a pod that needs a node's disk. It is pending while it cannot run there."""
        state = self._state(node)
        metadata = {"uid": _stable_id(name, state is PodState.PENDING), "labels": labels, "ownerReferences": [owner]}
        if state is PodState.PENDING:
            return self._object(name, {}, {"phase": "Pending"}, **metadata)
        if state is PodState.TERMINATING:
            metadata["deletionTimestamp"] = _timestamp(self._now)
        status = {
            "phase": "Running",
            "podIP": _pod_ip(node.healthy_since or 0),
            "conditions": [condition("Ready", is_true=is_ready and state is PodState.RUNNING)],
            "containerStatuses": [{"state": {"running": {"startedAt": _timestamp(node.started or 0)}}}],
        }
        return self._object(name, {"nodeName": node.hostname}, status, **metadata)


def controller(api_version: str, kind: str, name: str) -> Object:
    return {"apiVersion": api_version, "kind": kind, "name": name, "uid": _stable_id(kind, name), "controller": True}


def condition(kind: str, *, is_true: bool) -> Object:
    return {"type": kind, "status": str(is_true)}


def _stable_id(*parts: object) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_OID, repr(parts)))


def _timestamp(moment: float) -> str:
    return f"{_EPOCH + timedelta(seconds=moment):%Y-%m-%dT%H:%M:%SZ}"


def _pod_ip(moment: float) -> str:
    """Return an address that differs for pods of different ages."""
    return "10.244.{}.{}".format(*divmod(int(moment) % 65536, 256))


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
    """Return why a budget rejects an eviction, or "" (pkg/registry/core/pod/storage/eviction.go in Kubernetes)."""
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


class Rook(Operator):
    """The failure domain of its pools is the zone if there are several, and otherwise the host.

    Source: Rook v1.20.6, pkg/operator/ceph/disruption/clusterdisruption/osd.go.
    """

    system = namespace = "rook-ceph"

    def clusters(self) -> Iterator[Object]:
        ceph: Object = {"health": "HEALTH_OK", "lastChecked": _timestamp(self._reported_at)}
        if not self._is_healthy:
            details = {"PG_DEGRADED": {"severity": "HEALTH_WARN", "message": "Degraded data redundancy"}}
            ceph |= {"health": "HEALTH_WARN", "details": details}
        yield self._object("rook-ceph", {}, {"phase": "Ready", "ceph": ceph})

    @override
    def pods(self) -> Iterator[Object]:
        """Yield the OSDs. One is ready long before its placement groups are clean."""
        for name, node in self._storage.nodes.items():
            number, suffix = self._storage.serials[name] - 1, _stable_id(name)
            labels = {"app": _OSD, "osd": str(number), "topology-location-host": node.hostname}
            if node.zone:
                labels["topology-location-zone"] = node.zone
            owner = controller("apps/v1", "ReplicaSet", f"{_OSD}-{number}-{suffix[-10:]}")
            yield self._pod(f"{owner['name']}-{suffix[:5]}", node, labels, owner)

    @override
    def budgets(self) -> Iterator[Object]:
        """Yield one budget for all OSDs or, until a failure domain has recovered, one that blocks each other domain."""
        nodes = self._storage.nodes.values()
        degraded = [
            node
            for node in nodes
            if node.healthy_since is None and (node.started is not None or node.degraded_at + REACTION <= self._now)
        ]
        if not degraded:
            yield self._budget(_OSD, 1, {"matchExpressions": [{"key": "app", "operator": "In", "values": [_OSD]}]})
            return
        draining = min(degraded, key=lambda node: (node.started is not None, node.degraded_at))
        if self._storage.has_zones:
            kind, blocked = "zone", {node.zone for node in nodes} - {draining.zone}
        else:
            kind, blocked = "host", {node.hostname for node in nodes} - {draining.hostname}
        for domain in sorted(blocked):
            yield self._budget(f"{_OSD}-{kind}-{domain}", 0, {"matchLabels": {f"topology-location-{kind}": domain}})

    def _budget(self, name: str, unavailable: int, selector: Object) -> Object:
        owner = controller(ROOK_API, "CephCluster", "rook-ceph")
        return self._object(name, {"maxUnavailable": unavailable, "selector": selector}, {}, ownerReferences=[owner])


class Longhorn(Operator):
    """Every node has one disk and one instance manager.

    Source: longhorn-manager v1.12.1, syncInstanceManagerPDB in controller/instance_manager_controller.go and
    ListVolumePDBProtectedHealthyReplicasRO in datastore/longhorn.go.
    """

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

    @override
    def pods(self) -> Iterator[Object]:
        for name, node in self._storage.nodes.items():
            if self._state(node) is not PodState.PENDING:
                owner = controller(LONGHORN_API, "InstanceManager", _instance_manager(name))
                yield self._pod(owner["name"], node, _labels(node), owner)

    @override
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
        node, healthy_at = self._storage.nodes.get(machine), "" if since is None else _timestamp(since)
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
        return _stable_id(machine, self._storage.count_erasures(machine, moment))


def _instance_manager(machine: str) -> str:
    return f"instance-manager-{_stable_id(machine).replace('-', '')}"


def _labels(node: StorageNode) -> dict[str, str]:
    return {
        "longhorn.io/component": "instance-manager",
        "longhorn.io/data-engine": "v1",
        "longhorn.io/instance-manager-type": "aio",
        "longhorn.io/managed-by": "longhorn-manager",
        "longhorn.io/node": node.hostname,
    }


_OWNER = controller(POSTGRES_API, "Cluster", _CLUSTER)


class CloudNativePG(Operator):
    """One Cluster, with an instance on every node.

    Source: CloudNativePG v1.30.0, pkg/specs/poddisruptionbudget.go, and setPrimaryOnSchedulableNode in
    internal/controller/replicas.go.
    """

    system, namespace = "cloudnative-pg", "database"

    def __init__(self, storage: ReplicatedStorage, now: float) -> None:
        """Carry out a switchover or failover that is due."""
        super().__init__(storage, now)
        storage.primary = self._choose_primary()

    def clusters(self) -> Iterator[Object]:
        primary = self._instance(self._storage.primary) if self._storage.primary else ""
        reported = {self._instance(name): since for name, since in self._healthy.items()}
        status = {
            "phase": "Cluster in healthy state" if self._is_healthy else "Waiting for the instances to become active",
            "readyInstances": len(reported),
            "currentPrimary": primary,
            "targetPrimary": primary,
            "instancesReportedState": {
                name: {"isPrimary": name == primary, "ip": _pod_ip(since)} for name, since in reported.items()
            },
        }
        yield self._object(_CLUSTER, {"instances": len(self._snapshot)}, status)

    @override
    def pods(self) -> Iterator[Object]:
        """Yield the instances. One is ready once it has caught up."""
        for name, node in self._storage.nodes.items():
            labels = _selector("primary" if name == self._storage.primary else "replica") | {
                "cnpg.io/podRole": "instance"
            }
            yield self._pod(self._instance(name), node, labels, _OWNER, is_ready=node.healthy_since is not None)

    @override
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
