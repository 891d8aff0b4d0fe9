"""What kubeadm has left in a cluster, and what of it somebody still needs."""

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
    """What kubeadm leaves, among what others have."""
    paths = {"bindings": BINDINGS, "tokens": TOKENS, "nodes": NODES, "proxy": PROXY}
    found: Lists = {path: [named("another-s")] for path in (*KINDS, PROXY)}
    found["/api/v1/namespaces/kube-public/configmaps"] += [named("cluster-info")]
    found["/api/v1/namespaces/kube-system/configmaps"] += [named("kubelet-config"), named("kubeadm-config")]
    found[f"{RBAC}/namespaces/kube-system/roles"] += [named("kubeadm:nodes-kubeadm-config")]
    found[BINDINGS] += [
        named(f"kubeadm:{name}")
        for name in (
            *("cluster-admins", "get-nodes", "kubelet-bootstrap", "node-autoapprove-bootstrap"),
            *("node-autoapprove-certificate-rotation", "node-proxier"),
        )
    ]
    found[TOKENS] = [named("kubeadm-certs"), token("ownown", NEW)]
    found[NODES] = [node("cp-1", "Talos (v1.13.9)"), node("virtual", "")]
    for name, objects in more.items():
        found[paths[name]] += objects
    return found


def left(found: Lists, *, admits_old: bool = True) -> list[str]:
    return list(map(str, Leftovers(found, NOW, "ownown", admits_old=admits_old).removable))


RENEWAL = named("system-bootstrap-node-renewal")


def test_what_only_kubeadm_reads_goes_first_and_then_who_may_read_it() -> None:
    assert left(lists(bindings=[RENEWAL])) == [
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


def test_rights_that_something_still_needs_stay() -> None:
    found = lists(proxy=[named("kube-proxy")])
    found[TOKENS] = [token("ownown", f"{OLD},{NEW}")]
    assert Leftovers(found, NOW, "ownown", admits_old=True).joins_as_kubeadm
    names = {each.rpartition(":")[2] for each in left(found) if each.startswith("ClusterRoleBinding")}
    assert names == {"get-nodes"}, "Talos's own for renewals is not there either"


def test_admin_conf_is_nobody_s_to_close_but_its_users_until_its_ca_is_gone() -> None:
    admins = "ClusterRoleBinding kubeadm:cluster-admins"
    assert admins not in left(lists()) and admins in left(lists(), admits_old=False)
    assert Leftovers(lists(), NOW, "ownown", admits_old=True).opens_admin_conf


def test_tokens_of_kubeadm_go_but_for_the_one_that_machines_join_with_and_those_of_others() -> None:
    certificates = "Proxy for managing TTL for the kubeadm-certs secret"
    more = [
        token("oldold", OLD),
        token("others", "system:bootstrappers:scaler"),
        token("upload", "", description=certificates),
    ]
    found = [each for each in left(lists(tokens=more)) if "bootstrap-token" in each]
    assert found == ["Secret kube-system/bootstrap-token-oldold", "Secret kube-system/bootstrap-token-upload"]


@pytest.mark.parametrize(
    ("machine", "is_there", "is_left"),
    [
        (node("old-1"), True, False),
        (node("old-1", ready="False"), True, False),
        (node("old-1", ready="Unknown", hours=0.5), True, False),
        (node("old-1", ready="Unknown"), False, True),
        (node("w-1", "Talos (v1.13.9)", "Unknown"), False, False),
    ],
    ids=["ready", "not ready", "silent for minutes", "gone", "of Talos"],
)
def test_a_node_is_left_when_its_machine_is_gone(machine: dict[str, Any], is_there: bool, is_left: bool) -> None:
    found = lists(nodes=[machine])
    assert bool(Leftovers(found, NOW, "ownown", admits_old=True).machines) is is_there
    assert ("Node old-1" in left(found)) is is_left
