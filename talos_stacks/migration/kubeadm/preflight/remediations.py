"""Generate the manifests and Helm values that fix preflight findings."""

from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any

from talos_stacks.core.secrets.formats import BOOTSTRAP_TOKEN
from talos_stacks.migration.kubeadm.cluster import supported_endpoint
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster
from talos_stacks.migration.kubeadm.preflight.cni import ENVOY, cilium_agents
from talos_stacks.migration.kubeadm.preflight.machines import BOOTSTRAP_TYPE, TOKEN_GROUPS
from talos_stacks.migration.yaml_writer import Commented, block, comment

TOKEN_FILE = "bootstrap-token.yaml"  # noqa: S105 - a file name
_LIFETIME = timedelta(days=30)
_PROBE = "health-probe"
_HEALTH = ["/healthz", "/healthz/*", "/livez", "/livez/*", "/readyz", "/readyz/*"]
_UNDO_ON_DELETE = "After the migration, set RollingUpdate again, also for Envoy, or no change restarts their pods."
_RBAC = "rbac.authorization.k8s.io"
_AGENT_CAPABILITIES = (
    *("CHOWN", "KILL", "NET_ADMIN", "NET_RAW", "IPC_LOCK", "SYS_ADMIN", "SYS_RESOURCE", "DAC_OVERRIDE"),
    *("FOWNER", "SETGID", "SETUID"),
)


def read_token(text: str) -> tuple[str, str] | None:
    """Split a bootstrap token into its ID and secret. Return None if it is malformed."""
    match = BOOTSTRAP_TOKEN.fullmatch(text.strip())
    return (match[1], match[2]) if match else None


def health_probe() -> str:
    """Return the manifests for an identity that may only read the API server's health endpoints."""
    account = {"kind": "ServiceAccount", "name": _PROBE, "namespace": "kube-system"}
    user = {"kind": "User", "name": _PROBE, "apiGroup": _RBAC}
    rules = [{"nonResourceURLs": _HEALTH, "verbs": ["get"]}]
    role = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": _PROBE}
    return _render(
        "An identity for health probes. Pods use the ServiceAccount. For other clients, create a token with `kubectl"
        " create token health-probe -n kube-system --duration 8760h` and send it as `Authorization: Bearer`. A client"
        " certificate with the common name health-probe also works.",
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


def cilium_values(cluster: PreflightCluster) -> str | None:
    """Return Cilium's Helm values for the migration, or None without Cilium or an endpoint."""
    url = supported_endpoint(cluster)
    if url is None or not any(cilium_agents(cluster)):
        return None
    has_envoy = any(cilium_agents(cluster, ENVOY))
    values = {
        "updateStrategy": Commented(
            {"type": "OnDelete"}, ("Agents on kubeadm nodes keep running unchanged.", _UNDO_ON_DELETE)
        ),
        "k8sServiceHost": Commented(
            url.hostname,
            (
                "Both kubeadm and Talos nodes reach this endpoint, and the operator may run on either. After the",
                "migration, switch to KubePrism: localhost and 7445.",
            ),
        ),
        "k8sServicePort": url.port,
        "cgroup": {"autoMount": {"enabled": False}, "hostRoot": "/sys/fs/cgroup"},
        "securityContext": {
            "capabilities": {
                "ciliumAgent": list(_AGENT_CAPABILITIES),
                "cleanCiliumState": ["NET_ADMIN", "SYS_ADMIN", "SYS_RESOURCE"],
            }
        },
        "envoy": Commented(
            {"updateStrategy": {"type": "OnDelete"}} if has_envoy else {"enabled": False},
            ("Keeps Envoy as it is: it is not installed if absent, and not restarted if present.",),
        ),
    }
    return _render(
        "Values for a cluster with both kubeadm and Talos nodes. Apply them with `helm upgrade cilium cilium/cilium"
        " -n kube-system --version CURRENT-VERSION --reuse-values -f cilium-values.yaml`. If a kubeadm machine"
        " reboots, its agent reads the new ConfigMap. Delete that agent's pod to make the two match again.",
        values,
    )


def bootstrap_token(cluster: PreflightCluster, token: tuple[str, str]) -> str:
    """Return the Secret for a bootstrap token that kubeadm and Talos nodes can join with for thirty days."""
    token_id, secret = token
    data = {
        "token-id": token_id,
        "token-secret": secret,
        "usage-bootstrap-authentication": "true",
        "usage-bootstrap-signing": "true",
        "auth-extra-groups": ",".join(TOKEN_GROUPS),
        "expiration": f"{cluster.plan.now + _LIFETIME:%Y-%m-%dT00:00:00Z}",
    }
    metadata = {"name": f"bootstrap-token-{token_id}", "namespace": "kube-system"}
    return _render(
        "This file contains a secret. Apply it, then delete it.",
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": BOOTSTRAP_TYPE, "stringData": data},
    )


def remediation_files(cluster: PreflightCluster, token: tuple[str, str] | None) -> dict[str, str]:
    files = {"health-probe.yaml": health_probe()}
    if values := cilium_values(cluster):
        files["cilium-values.yaml"] = values
    if token:
        files[TOKEN_FILE] = bootstrap_token(cluster, token)
    return files


def _render(header: str, *documents: Mapping[str, Any]) -> str:
    texts: Iterable[str] = ("\n".join(block(document)) for document in documents)
    return "\n".join(comment(header)) + "\n" + "\n---\n".join(texts) + "\n"
