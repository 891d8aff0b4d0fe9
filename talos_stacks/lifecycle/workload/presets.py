"""The built-in health checks. Each needs evidence that a healthy status is newer than the last disruption.

The fields and the timing are from the source of Rook (d0c3b9ce6), longhorn-manager (5ddaa369f) and CloudNativePG
(a95a534db).
"""

import contextlib
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.controllers import Controller
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.kubernetes.pods import is_active, is_ready
from talos_stacks.lifecycle.workload.spec import Check, HealthChecks


class CheckError(Exception):
    """A check that cannot pass in this cluster, however long it waits."""


async def select(client: Client, check: Check) -> list[Object]:
    """Return the selected objects. Raises CheckError and KubernetesError."""
    group, _, version = check.api_version.rpartition("/")
    resource = await Objects(client).resource(group, check.kind, version)
    if resource is None:
        raise CheckError(f"the cluster has no kind {check.kind} in {check.api_version}")
    if check.namespace and not resource.namespaced:
        raise CheckError(f"{check.kind} has no namespaces, but the check names {check.namespace}")
    query = {"labelSelector": _selector(check)} if check.labels else {}
    items = (await client.get(resource.path(check.namespace), **query))["items"]
    head = {"apiVersion": check.api_version, "kind": check.kind}  # lists of built-in kinds omit these
    return [head | item for item in items if check.name in ("", item["metadata"]["name"])]


def describe_selection(check: Check) -> str:
    """Return, for example, ``StatefulSet in namespace kafka with labels app=broker``."""
    parts = {"named": check.name, "in namespace": check.namespace, "with labels": _selector(check)}
    return " ".join([check.kind, *(f"{prefix} {value}" for prefix, value in parts.items() if value)])


def reference(obj: Object) -> Reference:
    return Reference(obj["kind"], obj["metadata"].get("namespace", ""), obj["metadata"]["name"])


def field_of(obj: Object, path: str) -> Any:
    """Return the value at a dotted path, or None if it is missing."""
    value: Any = obj
    for name in path.split("."):
        value = value.get(name) if isinstance(value, Mapping) else None
    return value


def ready_condition(obj: Object) -> Mapping[str, str]:
    """Return the condition Ready if it is true, and otherwise nothing."""
    conditions = field_of(obj, "status.conditions") or ()
    return next((item for item in conditions if item.get("type") == "Ready" and item.get("status") == "True"), {})


def _selector(check: Check) -> str:
    return ",".join(f"{key}={value}" for key, value in check.labels.items())


@dataclass(frozen=True)
class Copy:
    """A replica, an OSD or a database instance. ``node`` is empty if it has none."""

    node: str
    is_healthy: bool


Copies = dict[Reference, list[Copy]]


def lacks_only(node: str, copies: Sequence[Copy]) -> bool:
    """Return whether the node has all the unhealthy copies and no healthy one, so that its outage costs nothing."""
    unhealthy = {copy.node for copy in copies if not copy.is_healthy}
    return unhealthy == {node} and Copy(node, is_healthy=True) not in copies


def is_replica_usable(replica: Object) -> bool:
    """Return whether Longhorn reports a replica as running and complete. It clears healthyAt before a rebuild."""
    is_running = field_of(replica, "status.currentState") == "running" and not field_of(replica, "spec.failedAt")
    return is_running and bool(field_of(replica, "spec.healthyAt"))


async def find_replicas(client: Client, volumes: Sequence[Object]) -> Copies:
    """Return the replicas of some Longhorn volumes. One without a node is only the attempt to replace another."""
    found = defaultdict(list)
    for replica in await select(client, Check(api_version=volumes[0]["apiVersion"], kind="Replica")):
        if node := field_of(replica, "spec.nodeID"):
            found[field_of(replica, "spec.volumeName")].append(Copy(node, is_replica_usable(replica)))
    return {
        reference(volume): _with_missing(found[reference(volume).name], field_of(volume, "spec.numberOfReplicas"))
        for volume in volumes
    }


async def find_osds(client: Client, clusters: Sequence[Object]) -> Copies:
    return {reference(cluster): await _pods(client, cluster, {"app": "rook-ceph-osd"}) for cluster in clusters}


async def find_instances(client: Client, clusters: Sequence[Object]) -> Copies:
    copies = {}
    for cluster in clusters:
        labels = {"cnpg.io/cluster": reference(cluster).name, "cnpg.io/podRole": "instance"}
        pods = await _pods(client, cluster, labels)
        copies[reference(cluster)] = _with_missing(pods, field_of(cluster, "spec.instances"))
    return copies


async def _pods(client: Client, owner: Object, labels: dict[str, str]) -> list[Copy]:
    """A pod that cannot be scheduled still belongs to the node to which it is pinned."""
    check = Check(api_version="v1", kind="Pod", namespace=reference(owner).namespace, labels=labels)
    copies = []
    for pod in filter(is_active, await select(client, check)):
        pinned_to = (field_of(pod, "spec.nodeSelector") or {}).get("kubernetes.io/hostname", "")
        copies.append(Copy(field_of(pod, "spec.nodeName") or pinned_to, is_ready(pod)))
    return copies


def _with_missing(copies: Iterable[Copy], wanted: int | None) -> list[Copy]:
    existing = list(copies)
    return existing + [Copy("", is_healthy=False)] * ((wanted or 1) - len(existing))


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
            is_proven &= ready_condition(cluster).get("lastTransitionTime", "") >= _started_at(pod)
        elif state["ip"] != field_of(pod, "status.podIP"):
            return f"its status is older than pod {name}"
    return "" if is_proven else UNPROVEN  # an operator that was down with the pod has not seen it restart


async def _ready_pods(client: Client, labels: Mapping[str, str]) -> dict[tuple[str, str], Object]:
    listed = await client.get("/api/v1/pods", labelSelector=",".join(f"{key}={labels[key]}" for key in labels))
    return {
        (pod["metadata"]["namespace"], pod["metadata"]["name"]): pod
        for pod in listed["items"]
        if is_ready(pod) and not field_of(pod, "metadata.deletionTimestamp")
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
