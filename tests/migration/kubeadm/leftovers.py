"""Kubernetes objects that kubeadm leaves behind."""

import base64
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.migration.kubeadm.leftovers import KINDS, NODES, PROXY, TOKENS

Lists = dict[str, list[dict[str, Any]]]
NOW = datetime(2026, 12, 1, tzinfo=UTC)
RBAC = "/apis/rbac.authorization.k8s.io/v1"
BINDINGS, ROLES = f"{RBAC}/clusterrolebindings", f"{RBAC}/clusterroles"
OLD, NEW = "system:bootstrappers:kubeadm:default-node-token", "system:bootstrappers:nodes"


def named(name: str, **content: Any) -> dict[str, Any]:
    return {"metadata": {"name": name, "uid": f"uid-{name}"}, **content}


def token(name: str, groups: str, **more: str) -> dict[str, Any]:
    data = {"token-id": name, "token-secret": "0123456789abcdef", "auth-extra-groups": groups, **more}
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    return named(f"bootstrap-token-{name}", type="bootstrap.kubernetes.io/token", data=encoded)


def node(name: str, system: str = "Debian", ready: str = "True", hours: float = 2) -> dict[str, Any]:
    since = (NOW - timedelta(hours=hours)).isoformat().replace("+00:00", "Z")
    conditions = [{"type": "Ready", "status": ready, "lastTransitionTime": since}]
    return named(name, status={"nodeInfo": {"osImage": system}, "conditions": conditions})


def lists(**more: list[dict[str, Any]]) -> Lists:
    """Return API lists with kubeadm's objects and unrelated ones."""
    paths = {"bindings": BINDINGS, "tokens": TOKENS, "nodes": NODES, "proxy": PROXY}
    api_lists: Lists = {path: [named("unrelated")] for path in (*KINDS, PROXY)}
    api_lists["/api/v1/namespaces/kube-public/configmaps"] += [named("cluster-info")]
    api_lists["/api/v1/namespaces/kube-system/configmaps"] += [named("kubelet-config"), named("kubeadm-config")]
    api_lists[f"{RBAC}/namespaces/kube-system/roles"] += [named("kubeadm:nodes-kubeadm-config")]
    api_lists[BINDINGS] += [
        named(f"kubeadm:{name}")
        for name in (
            *("cluster-admins", "get-nodes", "kubelet-bootstrap", "node-autoapprove-bootstrap"),
            *("node-autoapprove-certificate-rotation", "node-proxier"),
        )
    ]
    api_lists[TOKENS] = [named("kubeadm-certs"), token("ownown", NEW)]
    api_lists[NODES] = [node("cp-1", "Talos (v1.13.9)"), node("virtual", "")]
    for name, objects in more.items():
        api_lists[paths[name]] += objects
    return api_lists


RENEWAL = named("system-bootstrap-node-renewal")
