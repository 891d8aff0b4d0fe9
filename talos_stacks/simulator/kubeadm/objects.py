"""Objects of a kubeadm cluster that none of the kubeadm phases that the lab runs creates."""

from collections.abc import Iterator
from typing import Any

_ADMINISTRATORS = "kubeadm:cluster-admins"
_RBAC = "rbac.authorization.k8s.io"
_PLUGIN = "network-plugin"
API_ADDRESS = "kubernetes-services-endpoint"
"""The optional ConfigMap from which the plugin, like Calico, takes the address of the API."""


def objects() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield API path and object of the role binding for ``admin.conf`` (from ``kubeadm init``) and of a CNI plugin."""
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
                "template": {"metadata": {"labels": {"k8s-app": _PLUGIN}}, "spec": _cni_pod_spec()},
            },
        },
    )


def _cni_pod_spec() -> dict[str, Any]:
    """Return a pod spec that runs on every Node, ready or not, and mounts the CNI configuration directory."""
    return {
        "hostNetwork": True,
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
        "containers": [
            {
                "name": _PLUGIN,
                "image": f"registry.example.com/{_PLUGIN}:v1",
                "envFrom": [{"configMapRef": {"name": API_ADDRESS, "optional": True}}],
                "volumeMounts": [{"name": "cni", "mountPath": "/host/etc/cni/net.d"}],
            }
        ],
        "volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d", "type": "DirectoryOrCreate"}}],
    }
