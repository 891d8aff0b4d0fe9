"""The objects of Rook, Longhorn and CloudNativePG on the simulated storage, and the eviction of their pods.

The fields are those of the real CRDs, which tests/simulator/machine/test_kubernetes.py checks.
"""

from collections.abc import Callable, Iterator, Mapping

from talos_stacks.simulator.machine import workloads
from talos_stacks.simulator.machine.http import Response, failure
from talos_stacks.simulator.machine.storage import DISK_NAME, DiskChangeError, ReplicatedStorage
from talos_stacks.simulator.machine.workloads import Object


class Operators:
    """The objects at one moment."""

    def __init__(self, storage: ReplicatedStorage, now: float) -> None:
        self._storage = storage
        self.rook = workloads.Rook(storage, now)
        self.longhorn = workloads.Longhorn(storage, now)
        self.postgres = workloads.CloudNativePG(storage, now)
        systems = storage.layout().systems
        self._installed = [each for each in (self.rook, self.longhorn, self.postgres) if each.system in systems]

    def objects(self, api_version: str, kind: str) -> list[Object]:
        return [{"apiVersion": api_version, "kind": kind, **obj} for obj in KINDS[api_version, kind][1](self)]

    def pods(self) -> Iterator[Object]:
        for operator in self._installed:
            yield from operator.pods()

    def budgets(self) -> Iterator[Object]:
        for operator in self._installed:
            pods = list(operator.pods())
            for budget in operator.budgets():
                yield budget | {"status": workloads.budget_status(budget, pods)}

    def update(self, changed: Object) -> Response:
        """Answer a write to one of the objects. Only the disk of a Longhorn Node can change."""
        disks = changed["spec"].get("disks") or {}
        if (changed["apiVersion"], changed["kind"]) != (workloads.LONGHORN_API, "Node") or disks.keys() - {DISK_NAME}:
            return failure(405, f"only a change of the disk {DISK_NAME} of a Longhorn Node is simulated")
        try:
            self._storage.change_longhorn_disk(changed["metadata"]["name"], disks.get(DISK_NAME))
        except DiskChangeError as error:
            return failure(422, f'admission webhook "validator.longhorn.io" denied the request: {error}')
        return Response.of(changed)

    def evict(self, namespace: str, name: str, uid: str) -> Response:
        """Answer a request to the Eviction API. ``uid`` is its precondition, or empty."""
        operator = next((operator for operator in self._installed if operator.namespace == namespace), None)
        pods = list(operator.pods()) if operator else []
        pod = next((pod for pod in pods if pod["metadata"]["name"] == name), None)
        if operator is None or pod is None:
            return failure(404, f'pods "{name}" not found')
        if cause := workloads.rejection_cause(pod, operator.budgets(), pods):
            details = {"causes": [{"reason": "DisruptionBudget", "message": cause}]}
            return failure(429, "Cannot evict pod as it would violate the pod's disruption budget.", details=details)
        if uid not in ("", pod["metadata"]["uid"]):
            return failure(409, f"Precondition failed: UID in precondition: {uid}", reason="Conflict")
        self._storage.evict(pod["spec"].get("nodeName", ""), operator.system)
        return Response.of({"kind": "Status", "apiVersion": "v1", "status": "Success", "code": 201}, 201)


KINDS: Mapping[tuple[str, str], tuple[str, Callable[[Operators], Iterator[Object]]]] = {
    (workloads.ROOK_API, "CephCluster"): ("rook-ceph", lambda operators: operators.rook.clusters()),
    (workloads.LONGHORN_API, "Volume"): ("longhorn", lambda operators: operators.longhorn.volumes()),
    (workloads.LONGHORN_API, "Replica"): ("longhorn", lambda operators: operators.longhorn.replicas()),
    (workloads.LONGHORN_API, "Node"): ("longhorn", lambda operators: operators.longhorn.nodes()),
    (workloads.POSTGRES_API, "Cluster"): ("cloudnative-pg", lambda operators: operators.postgres.clusters()),
}
"""The system and the objects of each API version and kind."""
