"""Which of kubeadm's objects are deleted after a migration, and which are still in use."""

import base64
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from talos_stacks.migration.kubeadm.leftovers import KINDS, NODES, PROXY, TOKENS, Leftovers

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


def removable(api_lists: Lists, *, admits_old: bool = True) -> list[str]:
    return list(map(str, Leftovers(api_lists, NOW, "ownown", has_kubeadm_ca=admits_old).removable))


RENEWAL = named("system-bootstrap-node-renewal")


def test_data_is_deleted_before_its_rbac_rules() -> None:
    assert removable(lists(bindings=[RENEWAL])) == [
        "ConfigMap kube-public/cluster-info",
        "ConfigMap kube-system/kubelet-config",
        "ConfigMap kube-system/kubeadm-config",
        "Secret kube-system/kubeadm-certs",
        "Role kube-system/kubeadm:nodes-kubeadm-config",
        "ClusterRoleBinding kubeadm:get-nodes",
        "ClusterRoleBinding kubeadm:kubelet-bootstrap",
        "ClusterRoleBinding kubeadm:node-autoapprove-bootstrap",
        "ClusterRoleBinding kubeadm:node-autoapprove-certificate-rotation",
        "ClusterRoleBinding kubeadm:node-proxier",
    ]


def test_bindings_in_use_are_kept() -> None:
    api_lists = lists(proxy=[named("kube-proxy")])
    api_lists[TOKENS] = [token("ownown", f"{OLD},{NEW}")]
    assert Leftovers(api_lists, NOW, "ownown", has_kubeadm_ca=True).uses_kubeadm_token
    names = {
        leftover.rpartition(":")[2] for leftover in removable(api_lists) if leftover.startswith("ClusterRoleBinding")
    }
    assert names == {"get-nodes"}, "the renewal binding stays too, because Talos's equivalent is missing"


def test_admin_binding_is_kept_until_ca_is_rotated() -> None:
    admins = "ClusterRoleBinding kubeadm:cluster-admins"
    assert admins not in removable(lists()) and admins in removable(lists(), admits_old=False)
    assert Leftovers(lists(), NOW, "ownown", has_kubeadm_ca=True).is_admin_conf_valid


def test_only_unused_kubeadm_tokens_are_deleted() -> None:
    certificates = "Proxy for managing TTL for the kubeadm-certs secret"
    more = [
        token("oldold", OLD),
        token("others", "system:bootstrappers:scaler"),
        token("upload", "", description=certificates),
    ]
    tokens = [leftover for leftover in removable(lists(tokens=more)) if "bootstrap-token" in leftover]
    assert tokens == ["Secret kube-system/bootstrap-token-oldold", "Secret kube-system/bootstrap-token-upload"]


@pytest.mark.parametrize(
    ("machine", "is_running", "is_leftover"),
    [
        (node("old-1"), True, False),
        (node("old-1", ready="False"), True, False),
        (node("old-1", ready="Unknown", hours=0.5), True, False),
        (node("old-1", ready="Unknown"), False, True),
        (node("w-1", "Talos (v1.13.9)", "Unknown"), False, False),
    ],
    ids=["ready", "not ready", "briefly unreachable", "gone", "Talos"],
)
def test_node_is_leftover_once_its_machine_is_gone(
    machine: dict[str, Any], is_running: bool, is_leftover: bool
) -> None:
    api_lists = lists(nodes=[machine])
    assert bool(Leftovers(api_lists, NOW, "ownown", has_kubeadm_ca=True).machines) is is_running
    assert ("Node old-1" in removable(api_lists)) is is_leftover
