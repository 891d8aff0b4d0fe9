"""The objects that Talos creates so that kubelets can join: the bootstrap token and its role bindings."""

from typing import Any

from talos_stacks.simulator.machine.context import BootContext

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


def manifests(session: BootContext) -> dict[str, list[dict[str, Any]]]:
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
    return {"00-kubelet-bootstrapping-token": [token]} | {
        manifest: [
            {
                "apiVersion": f"{_RBAC}/v1",
                "kind": "ClusterRoleBinding",
                "metadata": {"name": name},
                "subjects": [{"kind": "Group", "name": group, "apiGroup": _RBAC}],
                "roleRef": {"kind": "ClusterRole", "name": role, "apiGroup": _RBAC},
            }
        ]
        for manifest, (name, role, group) in _BINDINGS.items()
    }
