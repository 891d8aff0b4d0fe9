"""The base class of the simulated operators, and the parts of their objects."""

import uuid
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, ClassVar

from talos_stacks.simulator.machine.storage import PodState, ReplicatedStorage, StorageNode

Object = dict[str, Any]
REPORT_INTERVAL = 60.0
"""Simulated seconds between status reports. This is Rook's default, and a bad case for the others."""
_EPOCH = datetime(2026, 1, 1, tzinfo=UTC)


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
        metadata = {"uid": stable_id(name, state is PodState.PENDING), "labels": labels, "ownerReferences": [owner]}
        if state is PodState.PENDING:
            return self._object(name, {}, {"phase": "Pending"}, **metadata)
        if state is PodState.TERMINATING:
            metadata["deletionTimestamp"] = timestamp(self._now)
        status = {
            "phase": "Running",
            "podIP": pod_ip(node.healthy_since or 0),
            "conditions": [condition("Ready", is_true=is_ready and state is PodState.RUNNING)],
            "containerStatuses": [{"state": {"running": {"startedAt": timestamp(node.started or 0)}}}],
        }
        return self._object(name, {"nodeName": node.hostname}, status, **metadata)


def controller(api_version: str, kind: str, name: str) -> Object:
    """Return the owner reference to a controller."""
    return {"apiVersion": api_version, "kind": kind, "name": name, "uid": stable_id(kind, name), "controller": True}


def condition(kind: str, *, is_true: bool) -> Object:
    """Return an entry of ``status.conditions``."""
    return {"type": kind, "status": str(is_true)}


def stable_id(*parts: object) -> str:
    """Return a UUID that depends only on the arguments."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, repr(parts)))


def timestamp(moment: float) -> str:
    """Format a simulated time."""
    return f"{_EPOCH + timedelta(seconds=moment):%Y-%m-%dT%H:%M:%SZ}"


def pod_ip(moment: float) -> str:
    """Return an address that differs for pods of different ages."""
    return "10.244.{}.{}".format(*divmod(int(moment) % 65536, 256))
