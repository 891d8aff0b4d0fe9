"""Find the objects that kubeadm left in a cluster after all machines were migrated to Talos."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, override

from talos_stacks.clients.kubernetes.config_maps import SAVED_LABELS
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.machines import BOOTSTRAP_TYPE, TOKEN_GROUPS, token_fields

_SYSTEM, _PUBLIC = "/api/v1/namespaces/kube-system", "/api/v1/namespaces/kube-public"
_RBAC = "/apis/rbac.authorization.k8s.io/v1"
_NAMESPACED_RBAC = tuple(f"{_RBAC}/namespaces/{namespace}" for namespace in ("kube-public", "kube-system"))
TOKENS = f"{_SYSTEM}/secrets"
PROXY = "/apis/apps/v1/namespaces/kube-system/daemonsets"
NODES = "/api/v1/nodes"
KINDS: Mapping[str, str] = {
    f"{_PUBLIC}/configmaps": "ConfigMap",
    f"{_SYSTEM}/configmaps": "ConfigMap",
    TOKENS: "Secret",
    **{f"{prefix}/rolebindings": "RoleBinding" for prefix in _NAMESPACED_RBAC},
    **{f"{prefix}/roles": "Role" for prefix in _NAMESPACED_RBAC},
    f"{_RBAC}/clusterrolebindings": "ClusterRoleBinding",
    f"{_RBAC}/clusterroles": "ClusterRole",
    NODES: "Node",
}
"""The API lists with kubeadm objects, in deletion order: data first, then the RBAC rules that grant access to it."""
ADMINISTRATORS = "kubeadm:cluster-admins"
"""The name of the ClusterRoleBinding, and of the group in admin.conf's client certificate."""
_KUBEADM_NAME = re.compile(r"kubeadm-config|kubelet-config(-1\.[0-9]+)?|cluster-info|kubeadm-certs|kubeadm:.+")
_JOIN_BINDINGS = ("kubeadm:kubelet-bootstrap", "kubeadm:node-autoapprove-bootstrap")
"""The bindings that let nodes join with a token in kubeadm's group."""
_TALOS_EQUIVALENTS = {"kubeadm:node-autoapprove-certificate-rotation": "system-bootstrap-node-renewal"}
"""Bindings that are still needed unless Talos's equivalent exists."""
_PROXIER = "kubeadm:node-proxier"
_GONE_AFTER = timedelta(hours=1)
"""How long a Node must be unreachable before its machine counts as gone rather than rebooting."""


@dataclass(frozen=True)
class Leftover:
    """An object to delete. ``uid`` protects a newer object with the same name."""

    path: str
    uid: str
    kind: str

    @override
    def __str__(self) -> str:
        """Return a description such as ``ConfigMap kube-system/kubeadm-config``."""
        parts = self.path.split("/")
        namespace = f"{parts[-3]}/" if "namespaces" in parts else ""
        return f"{self.kind} {namespace}{parts[-1]}"


@dataclass(frozen=True)
class Leftovers:
    """The kubeadm objects in a cluster, and which of them are still in use."""

    lists: Mapping[str, Sequence[Mapping[str, Any]]] = field(repr=False)
    """The items of each API list, by path. They include Secrets."""
    now: datetime
    token: str
    """The ID of the bootstrap token that Talos nodes join with."""
    has_kubeadm_ca: bool
    """Whether the Kubernetes CA is still the one that signed kubeadm's certificates."""

    @property
    def machines(self) -> list[str]:
        """The names of non-Talos Nodes whose kubelet reported within the last hour."""
        return [_name(node) for node in self.lists[NODES] if _runs_other_os(node) and not self._is_gone(node)]

    @cached_property
    def uses_kubeadm_token(self) -> bool:
        return any(
            TOKEN_GROUPS[0] in _token_fields(secret).get("auth-extra-groups", "") for secret in self._join_tokens
        )

    @property
    def has_token(self) -> bool:
        return bool(self._join_tokens)

    @property
    def has_kube_proxy(self) -> bool:
        return any(_name(item) == "kube-proxy" for item in self.lists[PROXY])

    @property
    def needs_token(self) -> bool:
        """Whether a new token is needed, because the current one is kubeadm's or does not exist."""
        return self.uses_kubeadm_token or not self.has_token

    @property
    def is_admin_conf_valid(self) -> bool:
        """Whether copies of admin.conf still have access through a binding that can be deleted."""
        bindings = self.lists[f"{_RBAC}/clusterrolebindings"]
        return self.has_kubeadm_ca and any(_name(binding) == ADMINISTRATORS for binding in bindings)

    @property
    def removable(self) -> Iterator[Leftover]:
        """The unused objects, in deletion order."""
        for path, kind in KINDS.items():
            for item in self.lists[path]:
                if self._is_leftover(path, item):
                    metadata = item["metadata"]
                    yield Leftover(f"{path}/{metadata['name']}", metadata["uid"], kind)

    @property
    def _join_tokens(self) -> list[Mapping[str, Any]]:
        return [secret for secret in self.lists[TOKENS] if _token_fields(secret).get("token-id") == self.token]

    def _is_leftover(self, path: str, item: Mapping[str, Any]) -> bool:
        if path == NODES:
            return _runs_other_os(item) and self._is_gone(item)
        if item.get("type") == BOOTSTRAP_TYPE:
            return item not in self._join_tokens and _is_kubeadm_token(_token_fields(item))
        if _name(item) == SAVED_LABELS:
            return True
        return bool(_KUBEADM_NAME.fullmatch(_name(item))) and not self._is_used(_name(item))

    def _is_gone(self, node: Mapping[str, Any]) -> bool:
        for condition in node["status"].get("conditions") or ():
            if condition["type"] == "Ready" and condition["status"] == "Unknown":
                return self.now - datetime.fromisoformat(condition["lastTransitionTime"]) > _GONE_AFTER
        return False

    def _is_used(self, name: str) -> bool:
        if name in _JOIN_BINDINGS:
            return self.uses_kubeadm_token
        if name in _TALOS_EQUIVALENTS:
            bindings = self.lists[f"{_RBAC}/clusterrolebindings"]
            return all(_name(item) != _TALOS_EQUIVALENTS[name] for item in bindings)
        if name == _PROXIER:
            return self.has_kube_proxy
        return name == ADMINISTRATORS and self.has_kubeadm_ca


def _is_kubeadm_token(token: Mapping[str, str]) -> bool:
    """Recognize a kubeadm token by its group or description. Other tools, such as autoscalers, create tokens too."""
    return TOKEN_GROUPS[0] in token.get("auth-extra-groups", "") or "kubeadm" in token.get("description", "")


def _runs_other_os(node: Mapping[str, Any]) -> bool:
    """Return whether a Node runs an OS other than Talos. A Node without one, such as a virtual kubelet, does not."""
    system = ((node.get("status") or {}).get("nodeInfo") or {}).get("osImage", "")
    return bool(system) and "Talos" not in system


def _token_fields(secret: Mapping[str, Any]) -> dict[str, str]:
    return token_fields(Object("the API", secret))


def _name(item: Mapping[str, Any]) -> str:
    return str(item["metadata"]["name"])
