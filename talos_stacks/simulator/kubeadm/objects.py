"""What there is in a kubeadm cluster that no phase of kubeadm's makes by itself, each with the path it is posted to."""

from collections.abc import Iterator
from typing import Any

_ADMINISTRATORS = "kubeadm:cluster-admins"
_RBAC = "rbac.authorization.k8s.io"
_PLUGIN = "network-plugin"


def objects() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the rights behind ``admin.conf``, which ``kubeadm init`` gives, and the network plugin of the owner."""
    yield (
        f"/apis/{_RBAC}/v1/clusterrolebindings",
        {
            "apiVersion": f"{_RBAC}/v1",
            "kind": "ClusterRoleBinding",
            "metadata": {"name": _ADMINISTRATORS},
            "subjects": [{"kind": "Group", "name": _ADMINISTRATORS, "apiGroup": _RBAC}],
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin", "apiGroup": _RBAC},
        },
    )
    yield (
        "/apis/apps/v1/namespaces/kube-system/daemonsets",
        {
            "apiVersion": "apps/v1",
            "kind": "DaemonSet",
            "metadata": {"name": _PLUGIN},
            "spec": {
                "selector": {"matchLabels": {"k8s-app": _PLUGIN}},
                "template": {"metadata": {"labels": {"k8s-app": _PLUGIN}}, "spec": _plugin()},
            },
        },
    )


def _plugin() -> dict[str, Any]:
    """On every Node, ready or not; it leaves its configuration where the container runtime looks for one."""
    return {
        "hostNetwork": True,
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
        "containers": [
            {
                "name": _PLUGIN,
                "image": f"registry.example.com/{_PLUGIN}:v1",
                "volumeMounts": [{"name": "cni", "mountPath": "/host/etc/cni/net.d"}],
            }
        ],
        "volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d", "type": "DirectoryOrCreate"}}],
    }
