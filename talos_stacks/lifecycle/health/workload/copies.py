"""Find the unhealthy objects of a preset whose only fault is one node. Taking that node down may be their repair."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.clients.kubernetes.pods import is_active, is_ready
from talos_stacks.lifecycle.health.workload.selection import field_of, reference, select
from talos_stacks.lifecycle.health.workload.spec import Check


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
    """Return the OSDs of CephClusters."""
    return {reference(cluster): await _pods(client, cluster, {"app": "rook-ceph-osd"}) for cluster in clusters}


async def find_instances(client: Client, clusters: Sequence[Object]) -> Copies:
    """Return the instances of CloudNativePG Clusters."""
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
