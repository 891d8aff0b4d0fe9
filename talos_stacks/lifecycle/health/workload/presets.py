"""The built-in health checks. Each needs evidence that a healthy status is newer than the last disruption.

The fields and the timing are from the source of Rook (d0c3b9ce6), longhorn-manager (5ddaa369f) and CloudNativePG
(a95a534db).
"""

import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.controllers import Controller
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.lifecycle.health.workload.copies import (
    Copies,
    find_instances,
    find_osds,
    find_replicas,
    is_replica_usable,
)
from talos_stacks.lifecycle.health.workload.selection import CheckError, field_of, reference, select, true_condition
from talos_stacks.lifecycle.health.workload.spec import Check, HealthChecks

Problems = dict[Reference, str]
"""What is wrong with each object. It is empty or missing for a healthy one."""
UNPROVEN = "its status may be older than its pods"
"""The problem of a healthy object without evidence. It passes once it has stayed healthy for a while."""
LONGHORN = "longhorn.io/v1beta2"


@dataclass(frozen=True)
class Preset:
    """The kind that a preset selects, and the functions that judge those objects and locate their data.

    ``heartbeat`` is the path of a field that changes with each status report, if the operator has one.
    ``installation_kind`` has objects wherever the system is installed, if it is normal for ``kind`` to have none.
    """

    api_version: str
    kind: str
    find_problems: Callable[[Client, Sequence[Object]], Awaitable[Problems]]
    find_copies: Callable[[Client, Sequence[Object]], Awaitable[Copies]]
    heartbeat: str = ""
    installation_kind: str = ""

    async def is_idle(self, client: Client, check: Check) -> bool:
        """Return whether a check that selects nothing has found the system without data, and not a wrong selector."""
        if not self.installation_kind or check.name or check.labels:
            return False
        return bool(await select(client, replace(check, kind=self.installation_kind)))


async def _check_ceph(_: Client, clusters: Sequence[Object]) -> Problems:
    """Rook copies `ceph status` every 60 s, and stamps it with lastChecked (pkg/operator/ceph/cluster/cephstatus.go).

    It reports HEALTH_ERR if that command fails. A warning that the operator has muted leaves HEALTH_OK.
    """

    def problem(cluster: Object) -> str:
        health, details = field_of(cluster, "status.ceph.health"), field_of(cluster, "status.ceph.details")
        causes = f" ({', '.join(sorted(details))})" if details else ""
        return "" if health == "HEALTH_OK" else f"status.ceph.health is {health or 'missing'}{causes}, not HEALTH_OK"

    return {reference(cluster): problem(cluster) for cluster in clusters}


async def _check_longhorn(client: Client, volumes: Sequence[Object]) -> Problems:
    """A Volume has no heartbeat, and stays healthy until its manager has polled the engine, at best within 5 s.

    But a replica is a process in an instance manager pod, and lastHealthyAt is when it last became writable
    (ReconcileEngineReplicaState in controller/volume_controller.go). If that pod started later, the status is old.
    """
    pods = await _ready_pods(client, {"longhorn.io/component": "instance-manager"})

    def is_current(replica: Object) -> bool:
        pod = pods.get((reference(replica).namespace, field_of(replica, "status.instanceManagerName")))
        healthy_at = field_of(replica, "spec.lastHealthyAt") or field_of(replica, "spec.healthyAt") or ""
        return bool(pod and is_replica_usable(replica) and healthy_at >= _started_at(pod))

    replicas = await select(client, Check(api_version=LONGHORN, kind="Replica"))
    current = Counter(field_of(replica, "spec.volumeName") for replica in replicas if is_current(replica))
    return {reference(volume): _volume_problem(volume, current[reference(volume).name]) for volume in volumes}


def _volume_problem(volume: Object, current_replicas: int) -> str:
    state, robustness = field_of(volume, "status.state"), field_of(volume, "status.robustness")
    if state == "detached" and robustness != "faulted":  # no replica runs, and nothing is written
        return ""
    if robustness != "healthy":
        return f"status.robustness is {robustness or 'missing'}, not healthy"
    if state != "attached":
        return f"status.state is {state or 'missing'}, not attached"
    wanted = field_of(volume, "spec.numberOfReplicas") or 1
    if current_replicas < wanted and field_of(volume, "spec.dataLayout.type") != "sharded":  # it has no replicas
        return f"only {current_replicas} of {wanted} replicas became healthy after their instance manager started"
    return ""


async def _check_postgres(client: Client, clusters: Sequence[Object]) -> Problems:
    """A Cluster has no heartbeat, but its status has the pod IP at which the operator last reached each instance.

    A recreated pod has another one (updateClusterStatusThatRequiresInstancesState in cluster_status.go). Older
    operators report none, but the Ready condition follows the phase (SetClusterReadyCondition in transactions.go).
    """
    pods = await _ready_pods(client, {"cnpg.io/podRole": "instance"})
    return {reference(cluster): _postgres_problem(cluster, pods) for cluster in clusters}


def _postgres_problem(cluster: Object, pods: Mapping[tuple[str, str], Object]) -> str:
    status, wanted = cluster.get("status") or {}, Controller.of(cluster, "postgresql.cnpg.io").wanted
    if not wanted:
        return ""
    if status.get("readyInstances", 0) != wanted:
        return f"status.readyInstances is {status.get('readyInstances', 0)}, not {wanted}"
    if status.get("phase") != "Cluster in healthy state":
        return f'status.phase is "{status.get("phase", "")}", not "Cluster in healthy state"'
    if status.get("currentPrimary") != status.get("targetPrimary"):
        return f"the primary is changing to {status.get('targetPrimary')}"
    reported = status.get("instancesReportedState") or {}
    if len(reported) < wanted:
        return f"status.instancesReportedState has {len(reported)} of {wanted} instances"
    is_proven = True
    for name, state in reported.items():
        pod = pods.get((reference(cluster).namespace, name))
        if pod is None:
            return f"its status is healthy, but pod {name} is not ready"
        if not state.get("ip"):
            is_proven &= true_condition(cluster, "Ready").get("lastTransitionTime", "") >= _started_at(pod)
        elif state["ip"] != field_of(pod, "status.podIP"):
            return f"its status is older than pod {name}"
    return "" if is_proven else UNPROVEN  # an operator that was down with the pod has not seen it restart


async def _ready_pods(client: Client, labels: Mapping[str, str]) -> dict[tuple[str, str], Object]:
    """Return the ready pods with these labels, by namespace and name."""
    listed = await client.get("/api/v1/pods", labelSelector=",".join(f"{key}={labels[key]}" for key in labels))
    return {
        (pod["metadata"]["namespace"], pod["metadata"]["name"]): pod
        for pod in listed["items"]
        if true_condition(pod, "Ready") and not field_of(pod, "metadata.deletionTimestamp")
    }


def _started_at(pod: Object) -> str:
    """Return when the newest container started. The operators write the same format, which sorts as text."""
    containers = field_of(pod, "status.containerStatuses") or ()
    return max((field_of(container, "state.running.startedAt") or "" for container in containers), default="")


PRESETS: Mapping[str, Preset] = {
    "rook-ceph": Preset("ceph.rook.io/v1", "CephCluster", _check_ceph, find_osds, heartbeat="status.ceph.lastChecked"),
    "longhorn": Preset(LONGHORN, "Volume", _check_longhorn, find_replicas, installation_kind="Node"),
    "cloudnative-pg": Preset("postgresql.cnpg.io/v1", "Cluster", _check_postgres, find_instances),
}


async def find_checks(client: Client, settings: HealthChecks) -> tuple[Check, ...]:
    """Return the listed checks, and the preset of each other system that has objects. Raises KubernetesError."""
    checks = list(settings.checks)
    covered = {check.preset or (check.api_version.partition("/")[0], check.kind) for check in checks}
    for name in settings.detected:
        preset = PRESETS[name]
        if name in covered or (preset.api_version.partition("/")[0], preset.kind) in covered:
            continue
        with contextlib.suppress(CheckError):  # The cluster does not have the kind.
            if await select(client, Check(api_version=preset.api_version, kind=preset.kind)):
                checks.append(Check(name))
    return tuple(checks)
