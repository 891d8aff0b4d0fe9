"""What kubeadm has left in a cluster whose machines are Talos's: told from lists of the API."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any

from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.token import GROUPS, TYPE, content

_SYSTEM, _PUBLIC = "/api/v1/namespaces/kube-system", "/api/v1/namespaces/kube-public"
_RBAC = "/apis/rbac.authorization.k8s.io/v1"
_WITHIN = tuple(f"{_RBAC}/namespaces/{namespace}" for namespace in ("kube-public", "kube-system"))
TOKENS = f"{_SYSTEM}/secrets"
PROXY = "/apis/apps/v1/namespaces/kube-system/daemonsets"
NODES = "/api/v1/nodes"
KINDS: Mapping[str, str] = {
    f"{_PUBLIC}/configmaps": "ConfigMap",
    f"{_SYSTEM}/configmaps": "ConfigMap",
    TOKENS: "Secret",
    **{f"{within}/rolebindings": "RoleBinding" for within in _WITHIN},
    **{f"{within}/roles": "Role" for within in _WITHIN},
    f"{_RBAC}/clusterrolebindings": "ClusterRoleBinding",
    f"{_RBAC}/clusterroles": "ClusterRole",
    NODES: "Node",
}
"""The lists that have something of kubeadm's, in the order in which it goes: what is read, then who may read it."""
ADMINISTRATORS = "kubeadm:cluster-admins"
"""The binding, and the group of client certificates in admin.conf."""
_NAMED = re.compile(r"kubeadm-config|kubelet-config(-1\.[0-9]+)?|cluster-info|kubeadm-certs|kubeadm:.+")
_JOINING = ("kubeadm:kubelet-bootstrap", "kubeadm:node-autoapprove-bootstrap")
"""What lets machines join with a token of kubeadm's group."""
_INSTEAD = {"kubeadm:node-autoapprove-certificate-rotation": "system-bootstrap-node-renewal"}
"""What is still needed where Talos's own of the same rights is not there."""
_PROXIER = "kubeadm:node-proxier"
_SILENCE = timedelta(hours=1)
"""After which a machine is taken to be gone, and not to boot."""


@dataclass(frozen=True)
class Leftover:
    """An object that can go; ``uid`` is that of this one, not of another by its name."""

    path: str
    uid: str
    kind: str

    def __str__(self) -> str:
        """``ConfigMap kube-system/kubeadm-config``."""
        parts = self.path.split("/")
        namespace = f"{parts[-3]}/" if "namespaces" in parts else ""
        return f"{self.kind} {namespace}{parts[-1]}"


@dataclass(frozen=True)
class Leftovers:
    """``lists`` are the API's by path, with Secrets in them. ``token`` is the id of the one that machines join with.

    ``admits_old``: the CA of Kubernetes is still the one that signed kubeadm's certificates.
    """

    lists: Mapping[str, Sequence[Mapping[str, Any]]] = field(repr=False)
    now: datetime
    token: str
    admits_old: bool

    @property
    def machines(self) -> list[str]:
        """The Nodes of machines without Talos whose kubelets are heard of, or were an hour ago."""
        return [_name(each) for each in self.lists[NODES] if _is_foreign(each) and not self._is_gone(each)]

    @cached_property
    def joins_as_kubeadm(self) -> bool:
        """Whether machines join with a token of kubeadm's group."""
        return any(GROUPS[0] in _told(each).get("auth-extra-groups", "") for each in self._own)

    @property
    def has_token(self) -> bool:
        """Whether the token that machines join with is there at all."""
        return bool(self._own)

    @property
    def needs_token(self) -> bool:
        """Whether machines are to join with another token: that one is kubeadm's, or is not there."""
        return self.joins_as_kubeadm or not self.has_token

    @property
    def opens_admin_conf(self) -> bool:
        """Whether copies of admin.conf open the cluster by a right that can be taken away."""
        bindings = self.lists[f"{_RBAC}/clusterrolebindings"]
        return self.admits_old and any(_name(each) == ADMINISTRATORS for each in bindings)

    @property
    def removable(self) -> Iterator[Leftover]:
        """What nobody uses any more, in the order in which it goes."""
        for path, kind in KINDS.items():
            for each in self.lists[path]:
                if self._is_left(path, each):
                    metadata = each["metadata"]
                    yield Leftover(f"{path}/{metadata['name']}", metadata["uid"], kind)

    @property
    def _own(self) -> list[Mapping[str, Any]]:
        return [each for each in self.lists[TOKENS] if _told(each).get("token-id") == self.token]

    def _is_left(self, path: str, found: Mapping[str, Any]) -> bool:
        if path == NODES:
            return _is_foreign(found) and self._is_gone(found)
        if found.get("type") == TYPE:
            return found not in self._own and _is_of_kubeadm(_told(found))
        return bool(_NAMED.fullmatch(_name(found))) and not self._is_used(_name(found))

    def _is_gone(self, node: Mapping[str, Any]) -> bool:
        for each in node["status"].get("conditions") or ():
            if each["type"] == "Ready" and each["status"] == "Unknown":
                return self.now - datetime.fromisoformat(each["lastTransitionTime"]) > _SILENCE
        return False

    def _is_used(self, name: str) -> bool:
        if name in _JOINING:
            return self.joins_as_kubeadm
        if name in _INSTEAD:
            bindings = self.lists[f"{_RBAC}/clusterrolebindings"]
            return all(_name(each) != _INSTEAD[name] for each in bindings)
        if name == _PROXIER:
            return any(_name(each) == "kube-proxy" for each in self.lists[PROXY])
        return name == ADMINISTRATORS and self.admits_old


def _is_of_kubeadm(token: Mapping[str, str]) -> bool:
    """Tell kubeadm's tokens from those of others, such as an autoscaler's: by group, or by what kubeadm writes."""
    return GROUPS[0] in token.get("auth-extra-groups", "") or "kubeadm" in token.get("description", "")


def _is_foreign(node: Mapping[str, Any]) -> bool:
    """Tell whether a machine runs another system. What has none is no machine, such as a virtual kubelet's Node."""
    system = ((node.get("status") or {}).get("nodeInfo") or {}).get("osImage", "")
    return bool(system) and "Talos" not in system


def _told(secret: Mapping[str, Any]) -> dict[str, str]:
    return content(Object("the API", secret))


def _name(found: Mapping[str, Any]) -> str:
    return str(found["metadata"]["name"])
