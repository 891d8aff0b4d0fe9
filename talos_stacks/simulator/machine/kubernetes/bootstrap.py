"""The objects that Talos makes in a new cluster so that kubelets can join: the bootstrap token and who may use it."""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

_RBAC = "rbac.authorization.k8s.io"
_GROUPS = {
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


def manifests(session: "Session") -> dict[str, list[dict[str, Any]]]:
    """Return them by the manifest that each is in."""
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
        for manifest, (name, role, group) in _GROUPS.items()
    }
