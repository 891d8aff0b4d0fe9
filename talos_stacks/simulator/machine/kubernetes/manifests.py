"""The bootstrap manifests of a control plane node: Talos's built-in ones, then those from the configuration."""

import ipaddress
from collections.abc import Iterator
from typing import Any

from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section

_RBAC = "rbac.authorization.k8s.io"
_BINDINGS = {
    "01-csr-node-bootstrap": (
        "system-bootstrap-node-bootstrapper",
        "system:node-bootstrapper",
        "system:bootstrappers:nodes",
    ),
    "01-csr-approver-role-binding": (
        "system-bootstrap-approve-node-client-csr",
        "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
        "system:bootstrappers:nodes",
    ),
    "01-csr-renewal-role-binding": (
        "system-bootstrap-node-renewal",
        "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient",
        "system:nodes",
    ),
}

Object = dict[str, Any]
_SYSTEM = "kube-system"

_DNS, _PROXY = {"k8s-app": "kube-dns"}, {"k8s-app": "kube-proxy", "tier": "node"}
_TOLERATE_ALL = [{"operator": "Exists", "effect": effect} for effect in ("NoSchedule", "NoExecute")]


def bootstrap_manifests(session: BootContext) -> dict[str, list[dict[str, Any]]]:
    """Return the objects by manifest ID."""
    key, _, secret = str(session.settings.cluster.get("token", "")).partition(".")
    token = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": f"bootstrap-token-{key}", "namespace": "kube-system"},
        "type": "bootstrap.kubernetes.io/token",
        "stringData": {
            "token-id": key,
            "token-secret": secret,
            "usage-bootstrap-authentication": "true",
            "auth-extra-groups": "system:bootstrappers:nodes",
        },
    }
    bindings = {manifest: [group_binding(*binding)] for manifest, binding in _BINDINGS.items()}
    return {"00-kubelet-bootstrapping-token": [token], **bindings}


def group_binding(name: str, role: str, group: str) -> Object:
    return _binding(name, role, {"kind": "Group", "name": group, "apiGroup": _RBAC})


def has_manifests(session: BootContext) -> bool:
    """Return whether the node is a control plane in a lab that runs a real Kubernetes."""
    return bool(session.simulation.kubernetes and session.settings.is_control_plane and session.configured)


def manifests(session: BootContext) -> dict[str, list[Object]]:
    """Return the objects by manifest ID, in Talos's order."""
    settings = session.settings
    if not has_manifests(session):
        return {}
    by_id = bootstrap_manifests(session)
    if not section(settings.cluster.get("proxy")).get("disabled"):
        by_id["10-kube-proxy"] = list(_proxy(settings.image("proxy")))
    if not section(settings.cluster.get("coreDNS")).get("disabled"):
        by_id["11-core-dns"] = list(_dns(session))
        by_id["11-core-dns-svc"] = [_dns_service(session)]
    if settings.talos_api_access is not None:
        by_id["13-talos-service-account-crd"] = [_service_account_definition()]
    return dict(sorted((by_id | session.extra_manifests.loaded).items()))


def _proxy(image: str) -> Iterator[Object]:
    yield _object("v1", "ServiceAccount", "kube-proxy")
    yield _binding("kube-proxy", "system:node-proxier", _account("kube-proxy"))
    pod = {
        "containers": [{"name": "kube-proxy", "image": image}],
        "hostNetwork": True,
        "priorityClassName": "system-cluster-critical",
        "serviceAccountName": "kube-proxy",
        "tolerations": _TOLERATE_ALL,
    }
    spec = {"selector": {"matchLabels": _PROXY}, "template": {"metadata": {"labels": _PROXY}, "spec": pod}}
    yield _object("apps/v1", "DaemonSet", "kube-proxy", spec=spec)


def _dns(session: BootContext) -> Iterator[Object]:
    yield _object("v1", "ServiceAccount", "coredns")
    rule = {"apiGroups": [""], "resources": ["endpoints", "services", "pods", "namespaces"], "verbs": ["list", "watch"]}
    yield _object(f"{_RBAC}/v1", "ClusterRole", "system:coredns", rules=[rule])
    yield _binding("system:coredns", "system:coredns", _account("coredns"))
    corefile = f".:53 {{\n    kubernetes {session.settings.dns_domain} in-addr.arpa ip6.arpa\n}}\n"
    yield _object("v1", "ConfigMap", "coredns", data={"Corefile": corefile})
    pod = {
        "containers": [
            {"name": "coredns", "image": f"registry.k8s.io/coredns/coredns:{releases.coredns(session.entry.version)}"}
        ],
        "priorityClassName": "system-cluster-critical",
        "serviceAccountName": "coredns",
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists", "effect": "NoSchedule"}],
    }
    template = {"metadata": {"labels": _DNS}, "spec": pod}
    spec = {"replicas": 2, "selector": {"matchLabels": _DNS}, "template": template}
    yield _object("apps/v1", "Deployment", "coredns", spec=spec)


def _dns_service(session: BootContext) -> Object:
    address = str(ipaddress.ip_network(session.settings.service_subnets[0], strict=False)[10])
    ports = [{"name": name, "port": 53, "protocol": kind} for name, kind in (("dns", "UDP"), ("dns-tcp", "TCP"))]
    return _object("v1", "Service", "kube-dns", spec={"clusterIP": address, "selector": _DNS, "ports": ports})


def _service_account_definition() -> Object:
    """Return the CRD of ``kubernetesTalosAPIAccess``. As on Talos, the status is not a subresource."""
    text = {"type": "string"}
    properties = {
        "spec": {"type": "object", "properties": {"roles": {"type": "array", "items": text}}},
        "status": {"type": "object", "properties": {"failureReason": text}},
    }
    schema = {"openAPIV3Schema": {"type": "object", "properties": properties}}
    spec = {
        "group": "talos.dev",
        "names": {"kind": "ServiceAccount", "plural": "serviceaccounts", "shortNames": ["tsa"]},
        "scope": "Namespaced",
        "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
    }
    return _object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "serviceaccounts.talos.dev", spec=spec)


def _binding(name: str, role: str, subject: Object) -> Object:
    reference = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role}
    return _object(f"{_RBAC}/v1", "ClusterRoleBinding", name, subjects=[subject], roleRef=reference)


def _account(name: str) -> Object:
    return {"kind": "ServiceAccount", "name": name, "namespace": _SYSTEM}


def _object(version: str, kind: str, name: str, **content: Any) -> Object:
    metadata = {"name": name} if kind.startswith(("Cluster", "Custom")) else {"name": name, "namespace": _SYSTEM}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **content}
