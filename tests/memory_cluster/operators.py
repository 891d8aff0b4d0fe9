"""The objects that Rook, Longhorn, CloudNativePG and KubeVirt report. Each function replaces what it has set before."""

import itertools

THEN = "2026-01-01T00:00:00Z"
ROOK_DEFAULTS = dict.fromkeys(
    ("AUTH_INSECURE_CLIENT_KEY_TYPE", "AUTH_INSECURE_KEYS_ALLOWED", "AUTH_INSECURE_KEYS_CREATABLE"), "aes"
)
"""What `csi.keyType: aes` in Rook's chart and example raises (cephx-key-rotation.md in its manual)."""


def _add_pod(cluster, name, node, owner, *, is_ready=True, **metadata):
    api_version, kind, owner_name = owner
    pod = cluster.kubernetes.add_pod(name, node, **metadata)
    pod["metadata"]["ownerReferences"] = [
        {"apiVersion": api_version, "kind": kind, "name": owner_name, "controller": True}
    ]
    pod["status"] |= {"conditions": [{"type": "Ready", "status": str(is_ready)}], "podIP": f"10.244.0.{node[-1]}"}
    return pod


def report_ceph(cluster, checks, health="HEALTH_WARN", **metadata):
    """Serve a CephCluster with these messages by code, as toCustomResourceStatus in cephstatus.go writes it."""
    reports = itertools.count()

    def serve(*_):
        details = {code: {"severity": health, "message": message} for code, message in checks.items()}
        ceph = {"health": health, "details": details, "lastChecked": 0 if metadata else next(reports)}
        status = {"ceph": ceph} if health else {"phase": "Progressing"}
        return {"items": [{"metadata": {"name": "ceph", "namespace": "rook-ceph", **metadata}, "status": status}]}

    resource = {"kind": "CephCluster", "name": "cephclusters", "namespaced": True}
    cluster.handlers["GET /apis/ceph.rook.io/v1"] = lambda *_: {"resources": [resource]}
    cluster.handlers["GET /apis/ceph.rook.io/v1/cephclusters"] = serve


def report_volume(cluster, good, failed=(), *, wanted=3, has_room=False):
    """Serve an attached Longhorn volume of the namespace shop, with replicas on these Nodes.

    By default, Longhorn wants three replicas on different nodes, and creates a volume that cannot get them all. The
    replica that is left over has no node (types/setting.go, and reconcileVolumeCondition in volume_controller.go).
    """
    kubernetes, namespace = cluster.kubernetes, "longhorn-system"
    kubernetes.objects["replicas.longhorn.io"] = {}
    for number, node in enumerate([*good, *failed, *[""] * (wanted - len(good) - len(failed))]):
        spec = {"volumeName": "pvc", "nodeID": node, "healthyAt": THEN if node else "", "failedAt": ""}
        status = {"currentState": "stopped"}
        if node in good:
            manager = f"instance-manager-{node}"
            status = {"currentState": "running", "instanceManagerName": manager}
            labels = {"longhorn.io/component": "instance-manager"}
            owner = ("longhorn.io/v1beta2", "InstanceManager", manager)
            _add_pod(cluster, manager, node, owner, namespace=namespace, labels=labels)
        elif node:
            spec["failedAt"] = THEN
        metadata = {"name": f"pvc-r-{number}", "namespace": namespace}
        kubernetes.add("replicas.longhorn.io", {"metadata": metadata, "spec": spec, "status": status})
    is_complete = len(good) >= wanted
    status = {
        "state": "attached" if good else "detached",
        "robustness": "healthy" if is_complete else "degraded" if good else "faulted",
        "conditions": [{"type": "Scheduled", "status": str(is_complete or has_room)}],
        "kubernetesStatus": {"namespace": "shop"},
    }
    metadata = {"name": "pvc", "namespace": namespace}
    kubernetes.add(
        "volumes.longhorn.io", {"metadata": metadata, "spec": {"numberOfReplicas": wanted}, "status": status}
    )


def report_database(cluster, ready, failed=(), *, phase=None):
    """Serve a CloudNativePG Cluster of the namespace shop, with instances on these Nodes. Without any, it is new."""
    reported = {}
    for node in (*ready, *failed):
        labels = {"cnpg.io/cluster": "db", "cnpg.io/podRole": "instance"}
        owner = ("postgresql.cnpg.io/v1", "Cluster", "db")
        pod = _add_pod(cluster, f"db-{node}", node, owner, is_ready=node in ready, namespace="shop", labels=labels)
        reported[f"db-{node}"] = {"ip": pod["status"]["podIP"]}
    status = {"phase": "Setting up primary", "targetPrimary": "db-1"}
    if reported:
        primary = next(iter(reported))
        status = {
            "phase": phase or ("Waiting for the instances to become active" if failed else "Cluster in healthy state"),
            "currentPrimary": primary,
            "targetPrimary": primary,
            "readyInstances": len(ready),
            "instancesReportedState": reported,
        }
    metadata, spec = {"name": "db", "namespace": "shop"}, {"instances": len(reported) or 1}
    cluster.kubernetes.add("clusters.postgresql.cnpg.io", {"metadata": metadata, "spec": spec, "status": status})


def run_vm(cluster, node, vm_spec, *, eviction="None", can_migrate=True, owner="VirtualMachine"):
    """Run the KubeVirt VM default/vm. `None` is the eviction strategy of a default installation."""
    metadata = {"name": "vm", "namespace": "default"}
    owners = [{"apiVersion": "kubevirt.io/v1", "kind": owner, "name": "vm", "controller": True}] if owner else []
    instance = {
        "metadata": metadata | {"ownerReferences": owners},
        "spec": {"evictionStrategy": eviction},
        "status": {"conditions": [{"type": "LiveMigratable", "status": str(can_migrate)}]},
    }
    cluster.kubernetes.add("virtualmachineinstances.kubevirt.io", instance)
    if owner == "VirtualMachine":
        cluster.kubernetes.add("virtualmachines.kubevirt.io", {"metadata": metadata, "spec": vm_spec})
    _add_pod(cluster, "virt-launcher-vm", node, ("kubevirt.io/v1", "VirtualMachineInstance", "vm"))
