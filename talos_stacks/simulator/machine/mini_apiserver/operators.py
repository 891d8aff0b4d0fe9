"""The objects in which Rook, Longhorn and CloudNativePG report on the simulated storage.

Their status is late, as that of the real operators is. Their pods are current. The fields are those of the real CRDs,
which tests/simulator/machine/test_kubernetes.py checks.
"""

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.simulator.machine.storage import ReplicatedStorage, Snapshot

Object = dict[str, Any]
REPORT_INTERVAL = 60.0
"""Simulated seconds between status reports. This is Rook's default, and a bad case for the others."""
_EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
_LONGHORN, _POSTGRES = "longhorn-system", "database"


class Operators:
    """The objects at one moment."""

    def __init__(self, storage: ReplicatedStorage, now: float) -> None:
        self._storage = storage
        self._reported_at = now - now % REPORT_INTERVAL
        self._snapshot: Snapshot = storage.snapshot_at(self._reported_at)
        self._healthy = {name: since for name, since in self._snapshot.items() if since is not None}
        self._is_healthy = len(self._healthy) == len(self._snapshot)

    def objects(self, api_version: str, kind: str) -> list[Object]:
        """Return the objects of one of the KINDS."""
        return [{"apiVersion": api_version, "kind": kind, **obj} for obj in KINDS[api_version, kind][1](self)]

    def pods(self) -> Iterator[Object]:
        """Yield the instance managers and the PostgreSQL instances. An instance is ready once it has caught up."""
        systems = self._storage.layout().systems
        for name, node in self._storage.nodes.items():
            if node.started is None:
                continue
            running = {"containerStatuses": [{"state": {"running": {"startedAt": _time(node.started)}}}]}
            if "longhorn" in systems:
                labels = {"longhorn.io/component": "instance-manager"}
                yield _pod(_LONGHORN, f"instance-manager-{name}", labels, node.hostname, running)
            if "cloudnative-pg" in systems and node.healthy_since is not None:
                status = {**running, "podIP": _pod_ip(node.healthy_since)}
                yield _pod(_POSTGRES, f"postgres-{name}", {"cnpg.io/podRole": "instance"}, node.hostname, status)

    def ceph_clusters(self) -> Iterator[Object]:
        """Yield the CephCluster."""
        ceph: Object = {"health": "HEALTH_OK", "lastChecked": _time(self._reported_at)}
        if not self._is_healthy:
            details = {"PG_DEGRADED": {"severity": "HEALTH_WARN", "message": "Degraded data redundancy"}}
            ceph |= {"health": "HEALTH_WARN", "details": details}
        yield _object("rook-ceph", "rook-ceph", {}, {"phase": "Ready", "ceph": ceph})

    def volumes(self) -> Iterator[Object]:
        """Yield one Volume that stands for all. It has a replica on every node."""
        robustness = "healthy" if self._is_healthy else "degraded" if self._healthy else "faulted"
        status = {"state": "attached", "robustness": robustness}
        yield _object(_LONGHORN, "data", {"numberOfReplicas": len(self._snapshot)}, status)

    def replicas(self) -> Iterator[Object]:
        """Yield the Replicas of the Volume."""
        for name, since in self._snapshot.items():
            healthy_at = "" if since is None else _time(since)
            spec = {"volumeName": "data", "healthyAt": healthy_at, "lastHealthyAt": healthy_at, "failedAt": ""}
            status = {"currentState": "running", "instanceManagerName": f"instance-manager-{name}"}
            yield _object(_LONGHORN, f"data-r-{name}", spec, status)

    def postgres_clusters(self) -> Iterator[Object]:
        """Yield a Cluster with an instance on every node."""
        reported = {f"postgres-{name}": since for name, since in self._healthy.items()}
        primary = next(iter(reported), "")
        status = {
            "phase": "Cluster in healthy state" if self._is_healthy else "Waiting for the instances to become active",
            "readyInstances": len(reported),
            "currentPrimary": primary,
            "targetPrimary": primary,
            "instancesReportedState": {
                name: {"isPrimary": name == primary, "ip": _pod_ip(since)} for name, since in reported.items()
            },
        }
        yield _object(_POSTGRES, "postgres", {"instances": len(self._snapshot)}, status)


KINDS: Mapping[tuple[str, str], tuple[str, Callable[[Operators], Iterator[Object]]]] = {
    ("ceph.rook.io/v1", "CephCluster"): ("rook-ceph", Operators.ceph_clusters),
    ("longhorn.io/v1beta2", "Volume"): ("longhorn", Operators.volumes),
    ("longhorn.io/v1beta2", "Replica"): ("longhorn", Operators.replicas),
    ("postgresql.cnpg.io/v1", "Cluster"): ("cloudnative-pg", Operators.postgres_clusters),
}
"""The system and the objects of each API version and kind."""


def _object(namespace: str, name: str, spec: Object, status: Object) -> Object:
    return {"metadata": {"namespace": namespace, "name": name}, "spec": spec, "status": status}


def _pod(namespace: str, name: str, labels: Mapping[str, str], node: str, status: Object) -> Object:
    ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    pod = _object(namespace, name, {"nodeName": node}, ready | status)
    pod["metadata"]["labels"] = dict(labels)
    return pod


def _time(moment: float) -> str:
    return f"{_EPOCH + timedelta(seconds=moment):%Y-%m-%dT%H:%M:%SZ}"


def _pod_ip(moment: float) -> str:
    """Return an address that differs for pods of different ages."""
    return "10.244.{}.{}".format(*divmod(int(moment) % 65536, 256))
