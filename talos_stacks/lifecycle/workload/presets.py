"""The built-in health checks. Each needs evidence that a healthy status is newer than the last disruption.

The fields and the timing are from the source of Rook (70af48482), longhorn-manager (0acbb5628) and CloudNativePG
(984ce213d).
"""

import contextlib
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.controllers import Controller
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.kubernetes.pods import is_active, is_ready
from talos_stacks.lifecycle.workload import ceph_health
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


def is_being_deleted(obj: Object) -> bool:
    return bool(field_of(obj, "metadata.deletionTimestamp"))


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


UNPROVEN = "its status may be older than its pods"
"""The problem of a healthy object without evidence. It passes once it has stayed healthy for a while."""
LONGHORN = "longhorn.io/v1beta2"


@dataclass(frozen=True)
class Health:
    """What a check has found out about one object.

    Attributes:
        problem: What is wrong with it. It is empty for a healthy object.
        copies: Where its data is.
        good: How many of the healthy copies are known to have been checked since they last started.
        is_settled: Its operator is not in the middle of a repair or a switchover, and only copies are missing.
        remedy: What a person has to do, if the problem does not end by itself.
        application: The namespace of the one application that uses it, if there is only one.
        is_everywhere: The outage of any node can harm it, even of one without a copy.
    """

    problem: str = ""
    copies: Sequence[Copy] = ()
    good: int = 0
    is_settled: bool = False
    remedy: str = ""
    application: str = ""
    is_everywhere: bool = False

    def has_good_copy_on(self, node: str) -> bool:
        return Copy(node, is_healthy=True) in self.copies

    def lacks_only(self, node: str, needed: int) -> bool:
        """Return whether the node has no healthy copy, and its repair alone would bring back the ``needed`` ones."""
        own = self.copies.count(Copy(node, is_healthy=False))
        healthy = sum(copy.is_healthy for copy in self.copies)
        return own > 0 and not self.has_good_copy_on(node) and healthy + own >= needed


Healths = dict[Reference, Health]
"""It lacks the objects that have never had any data."""


@dataclass(frozen=True)
class Preset:
    """The kind that a preset selects, and the function that judges those objects.

    ``heartbeat`` is the path of a field that changes with each status report, if the operator has one.
    ``installation_kind`` has objects wherever the system is installed, if it is normal for ``kind`` to have none.
    ``counts_copies`` says that a drain records the good copies of its objects.
    """

    api_version: str
    kind: str
    judge: Callable[[Client, Sequence[Object]], Awaitable[Healths]]
    heartbeat: str = ""
    installation_kind: str = ""
    counts_copies: bool = True

    async def is_idle(self, client: Client, check: Check) -> bool:
        """Return whether a check that selects nothing has found the system without data, and not a wrong selector."""
        if not self.installation_kind or check.name or check.labels:
            return False
        return bool(await select(client, replace(check, kind=self.installation_kind)))


async def _judge_ceph(client: Client, clusters: Sequence[Object]) -> Healths:
    """Rook copies `ceph status` every 60 s, and stamps it with lastChecked (pkg/operator/ceph/cluster/cephstatus.go).

    It reports HEALTH_ERR if that command fails. If the user has muted every warning, it reports HEALTH_OK.
    """
    healths = {}
    for cluster in clusters:
        name = reference(cluster)
        health, details = field_of(cluster, "status.ceph.health"), field_of(cluster, "status.ceph.details") or {}
        codes = ceph_health.find_related(details)
        if health == "HEALTH_OK" or (details and not codes):
            healths[name] = Health()
            continue
        osds = await _pods(client, {"app": "rook-ceph-osd"}, name.namespace)
        if health or osds:
            causes = f" ({', '.join(codes)})" if codes else ""
            healths[name] = Health(
                problem=f"status.ceph.health is {health or 'missing'}{causes}, not HEALTH_OK",
                copies=[_copy_in(pod) for pod in osds],
                remedy=ceph_health.describe_remedy(codes),
                is_everywhere=True,  # Any node may run a monitor, a manager or a metadata server.
            )
    return healths


async def _judge_longhorn(client: Client, volumes: Sequence[Object]) -> Healths:
    """A Volume has no heartbeat, and stays healthy until its manager has polled the engine, at best within 5 s.

    But a replica is a process in an instance manager pod, and lastHealthyAt is when it last became writable
    (ReconcileEngineReplicaState in controller/volume_controller.go). If that pod started later, the status is old.
    """
    pods = await _pods(client, {"longhorn.io/component": "instance-manager"})
    managers = {(pod["metadata"]["namespace"], pod["metadata"]["name"]): pod for pod in pods if is_ready(pod)}

    def is_current(replica: Object) -> bool:
        pod = managers.get((reference(replica).namespace, field_of(replica, "status.instanceManagerName")))
        healthy_at = field_of(replica, "spec.lastHealthyAt") or field_of(replica, "spec.healthyAt") or ""
        return bool(pod and _is_replica_usable(replica) and healthy_at >= _started_at(pod))

    replicas = defaultdict(list)
    for replica in await select(client, Check(api_version=LONGHORN, kind="Replica")):
        replicas[field_of(replica, "spec.volumeName")].append(replica)
    healths = {}
    for volume in volumes:
        own = replicas[reference(volume).name]
        # A replica without a node is only the attempt to add one.
        copies = [Copy(node, _is_replica_usable(item)) for item in own if (node := field_of(item, "spec.nodeID"))]
        healths[reference(volume)] = _volume_health(volume, copies, sum(map(is_current, own)))
    return healths


def _is_replica_usable(replica: Object) -> bool:
    """Return whether Longhorn reports a replica as running and complete. It clears healthyAt before a rebuild."""
    is_running = field_of(replica, "status.currentState") == "running" and not field_of(replica, "spec.failedAt")
    return is_running and bool(field_of(replica, "spec.healthyAt"))


def _volume_health(volume: Object, copies: Sequence[Copy], current_replicas: int) -> Health:
    """Longhorn creates a volume even if it has too few nodes, as for its default of three replicas on two workers.

    That volume stays degraded, and its condition Scheduled is false (reconcileVolumeCondition and replenishReplicas).
    """
    wanted = field_of(volume, "spec.numberOfReplicas") or 1
    is_sharded = field_of(volume, "spec.dataLayout.type") == "sharded"  # It has no replicas.
    conditions = {item.get("type"): item.get("status") for item in field_of(volume, "status.conditions") or ()}
    has_no_room = field_of(volume, "status.robustness") == "degraded" and conditions.get("Scheduled") == "False"
    remedy = ""
    if has_no_room and all(copy.is_healthy for copy in copies):
        remedy = "give Longhorn another node with a usable disk, or lower the volume's numberOfReplicas"
    return Health(
        problem=_volume_problem(volume, 0 if is_sharded else wanted, current_replicas),
        copies=copies,
        good=min(current_replicas, wanted),
        is_settled=has_no_room,
        remedy=remedy,
        application=field_of(volume, "status.kubernetesStatus.namespace") or "",
        is_everywhere=is_sharded,
    )


def _volume_problem(volume: Object, wanted: int, current_replicas: int) -> str:
    state, robustness = field_of(volume, "status.state"), field_of(volume, "status.robustness")
    if state == "detached" and robustness != "faulted":  # no replica runs, and nothing is written
        return ""
    if robustness != "healthy":
        return f"status.robustness is {robustness or 'missing'}, not healthy"
    if state != "attached":
        return f"status.state is {state or 'missing'}, not attached"
    if current_replicas < wanted:
        return f"only {current_replicas} of {wanted} replicas became healthy after their instance manager started"
    return ""


_POSTGRES_HEALTHY = "Cluster in healthy state"
_POSTGRES_SETTLED = (
    _POSTGRES_HEALTHY,
    "Cluster upgrade delayed",
    "Creating a new replica",
    "Waiting for the instances to become active",
)
"""The phases in which the operator leaves the ready instances alone (api/v1/cluster_types.go)."""
_POSTGRES_REMEDIES = {
    # A cordon would make the operator switch over without the user (reconcileTargetPrimaryFromPods in replicas.go).
    "Waiting for user action": "finish its supervised update with `kubectl cnpg promote` or `kubectl cnpg restart`",
    "Not enough disk space": "enlarge the volumes of its instances",
    "Invalid cluster definition": "correct the Cluster as its status.phaseReason says",
    "Cluster has incomplete or invalid image catalog": "correct its image catalog",
    "Cluster is unrecoverable and needs manual intervention": "repair the Cluster as its status.phaseReason says",
}


async def _judge_postgres(client: Client, clusters: Sequence[Object]) -> Healths:
    """A Cluster has no heartbeat, but its status has the pod IP at which the operator last reached each instance.

    A recreated pod has another one (updateClusterStatusThatRequiresInstancesState in cluster_status.go). Older
    operators report none, but the Ready condition follows the phase (SetClusterReadyCondition in transactions.go).
    The first instance sets currentPrimary once it runs, and nothing clears that field.
    """
    instances = defaultdict(list)
    for pod in await _pods(client, {"cnpg.io/podRole": "instance"}):
        metadata = pod["metadata"]
        instances[metadata["namespace"], (metadata.get("labels") or {}).get("cnpg.io/cluster")].append(pod)
    healths = {}
    for cluster in clusters:
        name = reference(cluster)
        pods = instances[name.namespace, name.name]
        if field_of(cluster, "status.currentPrimary") or any(map(is_ready, pods)):
            healths[name] = _postgres_health(cluster, pods)
    return healths


def _postgres_health(cluster: Object, pods: Sequence[Object]) -> Health:
    status = cluster.get("status") or {}
    ready = {pod["metadata"]["name"]: pod for pod in pods if is_ready(pod)}
    good = 0
    for name, state in (status.get("instancesReportedState") or {}).items():
        if name in ready and state.get("ip") in (None, "", field_of(ready[name], "status.podIP")):
            good += 1
    return Health(
        problem=_postgres_problem(cluster, ready),
        copies=[_copy_in(pod) for pod in pods],
        good=good,
        is_settled=status.get("phase") in _POSTGRES_SETTLED and not _is_primary_changing(status),
        remedy=_POSTGRES_REMEDIES.get(status.get("phase", ""), ""),
        application=reference(cluster).namespace,
    )


def _is_primary_changing(status: Object) -> bool:
    return bool(status.get("currentPrimary") != status.get("targetPrimary"))


def _postgres_problem(cluster: Object, ready: Mapping[str, Object]) -> str:
    status, wanted = cluster.get("status") or {}, Controller.of(cluster, "postgresql.cnpg.io").wanted
    if not wanted:
        return ""
    if status.get("readyInstances", 0) != wanted:
        return f"status.readyInstances is {status.get('readyInstances', 0)}, not {wanted}"
    if status.get("phase") != _POSTGRES_HEALTHY:
        return f'status.phase is "{status.get("phase", "")}", not "{_POSTGRES_HEALTHY}"'
    if _is_primary_changing(status):
        return f"the primary is changing to {status.get('targetPrimary')}"
    reported = status.get("instancesReportedState") or {}
    if len(reported) < wanted:
        return f"status.instancesReportedState has {len(reported)} of {wanted} instances"
    is_proven = True
    for name, state in reported.items():
        pod = ready.get(name)
        if pod is None:
            return f"its status is healthy, but pod {name} is not ready"
        if not state.get("ip"):
            is_proven &= ready_condition(cluster).get("lastTransitionTime", "") >= _started_at(pod)
        elif state["ip"] != field_of(pod, "status.podIP"):
            return f"its status is older than pod {name}"
    return "" if is_proven else UNPROVEN  # an operator that was down with the pod has not seen it restart


async def _pods(client: Client, labels: Mapping[str, str], namespace: str = "") -> list[Object]:
    path = f"/api/v1/namespaces/{namespace}/pods" if namespace else "/api/v1/pods"
    listed = await client.get(path, labelSelector=_selector(Check(labels=labels)))
    return list(filter(is_active, listed["items"]))


def _copy_in(pod: Object) -> Copy:
    """A pod that cannot be scheduled still belongs to the node to which it is pinned."""
    pinned_to = (field_of(pod, "spec.nodeSelector") or {}).get("kubernetes.io/hostname", "")
    return Copy(field_of(pod, "spec.nodeName") or pinned_to, is_ready(pod))


def _started_at(pod: Object) -> str:
    """Return when the newest container started. The operators write the same format, which sorts as text."""
    containers = field_of(pod, "status.containerStatuses") or ()
    return max((field_of(container, "state.running.startedAt") or "" for container in containers), default="")


PRESETS: Mapping[str, Preset] = {
    "rook-ceph": Preset(
        "ceph.rook.io/v1", "CephCluster", _judge_ceph, heartbeat="status.ceph.lastChecked", counts_copies=False
    ),
    "longhorn": Preset(LONGHORN, "Volume", _judge_longhorn, installation_kind="Node"),
    "cloudnative-pg": Preset("postgresql.cnpg.io/v1", "Cluster", _judge_postgres),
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
            objects = await select(client, Check(api_version=preset.api_version, kind=preset.kind))
            if not all(map(is_being_deleted, objects)):
                checks.append(Check(name))
    return tuple(checks)
