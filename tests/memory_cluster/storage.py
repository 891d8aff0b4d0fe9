"""Storage systems, as the health checks and the search for last replicas see them."""

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.lifecycle.workload.spec import Check, HealthChecks

CEPH_CHECKS = HealthChecks((Check("rook-ceph"),), timeout=1)
_CEPH_API = "GET /apis/ceph.rook.io/v1"
_READY = [{"type": "Ready", "status": "True"}]


class Ceph:
    """A CephCluster with a new status at each poll. It is degraded while any Node is cordoned."""

    def __init__(self, cluster):
        self.is_healthy = True
        self.polls = 0
        self._kubernetes = cluster.kubernetes
        resource = {"kind": "CephCluster", "name": "cephclusters", "namespaced": True}
        cluster.handlers[_CEPH_API] = lambda *_: {"resources": [resource]}
        cluster.handlers[f"{_CEPH_API}/cephclusters"] = self._list

    def degrade(self):
        self.is_healthy = False

    def _list(self, *_):
        self.polls += 1
        health = "HEALTH_OK" if self.is_healthy and not self._kubernetes.cordoned else "HEALTH_WARN"
        status = {"ceph": {"health": health, "lastChecked": self.polls}}
        return {"items": [{"metadata": {"name": "ceph", "namespace": "rook-ceph"}, "status": status}]}


def add_replica(cluster, node, path="/var/lib/longhorn/"):
    """Give the detached Longhorn volume pvc-1 a healthy replica on a Node."""
    status = {"conditions": _READY, "diskStatus": {"default": {"diskUUID": node, "conditions": _READY}}}
    spec = {"volumeName": "pvc-1", "nodeID": node, "diskID": node, "healthyAt": "2026-01-01T00:00:00Z"}
    spec["diskPath"] = path
    cluster.kubernetes.add("nodes.longhorn.io", {"metadata": {"name": node}, "status": status})
    cluster.kubernetes.add("replicas.longhorn.io", {"metadata": {"name": f"pvc-1-{node}"}, "spec": spec})
    cluster.kubernetes.add("volumes.longhorn.io", {"metadata": {"name": "pvc-1"}, "status": {"state": "detached"}})


def add_user_volume(machine, phase="READY", location="/dev/sdb1"):
    """Give a machine the user volume at /var/mnt/longhorn."""
    machine.resources["VolumeStatuses"] = {"u-longhorn": specs.VolumeStatusSpec(phase=phase, location=location)}


def set_drain_policy(cluster, policy):
    cluster.kubernetes.add("settings.longhorn.io", {"metadata": {"name": "node-drain-policy"}, "value": policy})
