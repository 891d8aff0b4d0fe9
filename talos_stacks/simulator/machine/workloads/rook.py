"""Rook, with one OSD on each node. It lets one failure domain drain until Ceph has recovered.

Source: Rook v1.20.6, pkg/operator/ceph/disruption/clusterdisruption/osd.go.
"""

from collections.abc import Iterator

from talos_stacks.simulator.machine.storage import REACTION
from talos_stacks.simulator.machine.workloads.operator import Object, Operator, controller, stable_id, timestamp

API_VERSION = "ceph.rook.io/v1"
_OSD = "rook-ceph-osd"


class Rook(Operator):
    """The failure domain of its pools is the zone if there are several, and otherwise the host."""

    system = namespace = "rook-ceph"

    def clusters(self) -> Iterator[Object]:
        """Yield the CephCluster."""
        ceph: Object = {"health": "HEALTH_OK", "lastChecked": timestamp(self._reported_at)}
        if not self._is_healthy:
            details = {"PG_DEGRADED": {"severity": "HEALTH_WARN", "message": "Degraded data redundancy"}}
            ceph |= {"health": "HEALTH_WARN", "details": details}
        yield self._object("rook-ceph", {}, {"phase": "Ready", "ceph": ceph})

    def pods(self) -> Iterator[Object]:
        """Yield the OSDs. One is ready long before its placement groups are clean."""
        for name, node in self._storage.nodes.items():
            number, suffix = self._storage.serials[name] - 1, stable_id(name)
            labels = {"app": _OSD, "osd": str(number), "topology-location-host": node.hostname}
            if node.zone:
                labels["topology-location-zone"] = node.zone
            owner = controller("apps/v1", "ReplicaSet", f"{_OSD}-{number}-{suffix[-10:]}")
            yield self._pod(f"{owner['name']}-{suffix[:5]}", node, labels, owner)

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
        owner = controller(API_VERSION, "CephCluster", "rook-ceph")
        return self._object(name, {"maxUnavailable": unavailable, "selector": selector}, {}, ownerReferences=[owner])
