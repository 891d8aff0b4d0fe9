"""Manifests that cure what a preflight finds, as texts by their file names."""

import re
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.migration.kubeadm.cluster import endpoint
from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.preflight.cilium import ENVOY, agents
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster
from talos_stacks.migration.kubeadm.preflight.token import GROUPS, TYPE
from talos_stacks.migration.yaml_writer import Noted, block, comment

TOKEN_FILE = "bootstrap-token.yaml"  # noqa: S105 - a file's name
_TOKEN = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
_LIFETIME = timedelta(days=30)
_PROBE = "health-probe"
_HEALTH = ["/healthz", "/healthz/*", "/livez", "/livez/*", "/readyz", "/readyz/*"]
_RBAC = "rbac.authorization.k8s.io"
_AGENT = (
    *("CHOWN", "KILL", "NET_ADMIN", "NET_RAW", "IPC_LOCK", "SYS_ADMIN", "SYS_RESOURCE", "DAC_OVERRIDE"),
    *("FOWNER", "SETGID", "SETUID"),
)


def read_token(text: str) -> tuple[str, str] | None:
    """Return the public and the secret half of a bootstrap token; None for what is none."""
    found = _TOKEN.fullmatch(text.strip())
    return (found[1], found[2]) if found else None


def health_probe() -> str:
    """Return an identity that may ask API servers for their health, and nothing else."""
    account = {"kind": "ServiceAccount", "name": _PROBE, "namespace": "kube-system"}
    user = {"kind": "User", "name": _PROBE, "apiGroup": _RBAC}
    rules = [{"nonResourceURLs": _HEALTH, "verbs": ["get"]}]
    role = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": _PROBE}
    return _written(
        "Health probes with an identity. A pod uses the ServiceAccount; for others `kubectl create token health-probe"
        " -n kube-system --duration 8760h` makes a token, to be sent as `Authorization: Bearer`. A client certificate"
        " with the common name health-probe serves too.",
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": _PROBE, "namespace": "kube-system"}},
        {"apiVersion": f"{_RBAC}/v1", "kind": "ClusterRole", "metadata": {"name": _PROBE}, "rules": rules},
        {
            "apiVersion": f"{_RBAC}/v1",
            "kind": "ClusterRoleBinding",
            "metadata": {"name": _PROBE},
            "roleRef": role,
            "subjects": [account, user],
        },
    )


def cilium_values(cluster: Cluster) -> str | None:
    """Return values of Cilium's chart while both kinds of machines are there; None without Cilium or an endpoint."""
    out = Transcript({})
    endpoint(cluster, out)
    if not any(agents(cluster)) or "endpoint" not in out.stack:
        return None
    where = urlsplit(out.stack["endpoint"])
    has_envoy = any(agents(cluster, ENVOY))
    values = {
        "updateStrategy": Noted({"type": "OnDelete"}, ("Agents on kubeadm's machines go on as they are.",)),
        "k8sServiceHost": Noted(
            where.hostname,
            (
                "Both kinds of machines reach it, and the operator runs on either. When the last one has moved:",
                "localhost and 7445, which is KubePrism.",
            ),
        ),
        "k8sServicePort": where.port,
        "cgroup": {"autoMount": {"enabled": False}, "hostRoot": "/sys/fs/cgroup"},
        "securityContext": {
            "capabilities": {
                "ciliumAgent": list(_AGENT),
                "cleanCiliumState": ["NET_ADMIN", "SYS_ADMIN", "SYS_RESOURCE"],
            }
        },
        "envoy": Noted(
            {"updateStrategy": {"type": "OnDelete"}} if has_envoy else {"enabled": False},
            ("What runs stays as it is: none comes, and none that is there restarts.",),
        ),
    }
    return _written(
        "For the time in which kubeadm's machines and Talos's are in one cluster: `helm upgrade cilium cilium/cilium"
        " -n kube-system --version THE-SAME --reuse-values -f cilium-values.yaml`. An agent whose container restarts"
        " on a machine of kubeadm's meanwhile reads the new ConfigMap: delete its pod then, and it fits again.",
        values,
    )


def bootstrap_token(cluster: Cluster, token: tuple[str, str]) -> str:
    """Return the Secret of a bootstrap token, which nodes of both kinds join with, for thirty days."""
    public, secret = token
    data = {
        "token-id": public,
        "token-secret": secret,
        "usage-bootstrap-authentication": "true",
        "usage-bootstrap-signing": "true",
        "auth-extra-groups": ",".join(GROUPS),
        "expiration": f"{cluster.plan.now + _LIFETIME:%Y-%m-%dT00:00:00Z}",
    }
    metadata = {"name": f"bootstrap-token-{public}", "namespace": "kube-system"}
    return _written(
        "A secret: apply it, then delete this file.",
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": TYPE, "stringData": data},
    )


def cures(cluster: Cluster, token: tuple[str, str] | None) -> dict[str, str]:
    """Return what there is a cure for."""
    found = {"health-probe.yaml": health_probe()}
    if values := cilium_values(cluster):
        found["cilium-values.yaml"] = values
    if token:
        found[TOKEN_FILE] = bootstrap_token(cluster, token)
    return found


def _written(about: str, *documents: Mapping[str, Any]) -> str:
    texts: Iterable[str] = ("\n".join(block(each)) for each in documents)
    return "\n".join(comment(about)) + "\n" + "\n---\n".join(texts) + "\n"
