"""Which of kubeadm's objects are deleted after a migration, and which are still in use."""

from typing import Any

import pytest

from talos_stacks.clients.kubernetes.config_maps import SAVED_LABELS
from talos_stacks.migration.kubeadm.leftovers import TOKENS, Leftovers
from tests.migration.kubeadm.leftovers import BINDINGS, NEW, NOW, OLD, RENEWAL, Lists, lists, named, node, token


def removable(api_lists: Lists, *, admits_old: bool = True) -> list[str]:
    return list(map(str, Leftovers(api_lists, NOW, "ownown", has_kubeadm_ca=admits_old).removable))


def test_saved_labels_are_deleted() -> None:
    api_lists = lists()
    api_lists["/api/v1/namespaces/kube-system/configmaps"].append(named(SAVED_LABELS))
    assert f"ConfigMap kube-system/{SAVED_LABELS}" in removable(api_lists)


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


def test_admin_conf_is_invalid_without_its_ca_or_its_binding() -> None:
    assert not Leftovers(lists(), NOW, "ownown", has_kubeadm_ca=False).is_admin_conf_valid
    unbound = lists() | {BINDINGS: [named("unrelated")]}
    assert not Leftovers(unbound, NOW, "ownown", has_kubeadm_ca=True).is_admin_conf_valid


@pytest.mark.parametrize(("groups", "is_needed"), [([NEW], False), ([OLD], True), ([], True)])
def test_new_token_is_needed_if_the_stack_has_none_or_that_of_kubeadm(groups: list[str], is_needed: bool) -> None:
    api_lists = lists() | {TOKENS: [token("others", NEW), *(token("ownown", group) for group in groups)]}
    assert Leftovers(api_lists, NOW, "ownown", has_kubeadm_ca=True).needs_token is is_needed
    assert "Secret kube-system/bootstrap-token-ownown" not in removable(api_lists)


def test_only_more_than_an_hour_without_the_ready_condition_means_that_a_machine_is_gone() -> None:
    running = node("old-1")
    running["status"]["conditions"].insert(0, node("", ready="Unknown")["status"]["conditions"][0] | {"type": "Other"})
    api_lists = lists(nodes=[running, node("old-2", ready="Unknown", hours=1)])
    assert Leftovers(api_lists, NOW, "ownown", has_kubeadm_ca=True).machines == ["old-1", "old-2"]
