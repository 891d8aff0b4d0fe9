"""The labels that Kubernetes allows a node to set on itself, and the role labels, which an update sets for a worker."""

from collections.abc import Mapping

ROLE_LABEL = "node-role.kubernetes.io/"
"""The prefix of the labels that `kubectl get nodes` shows as roles."""
ROLE_ANNOTATION = "node-role.talos-stacks.dev/"
"""The prefix of the annotations with which a worker's config asks for those labels. Talos cannot set the labels, but
this way they are planned, rolled out and reverted like the rest of the config."""
CONTROL_PLANE_LABELS = (f"{ROLE_LABEL}control-plane", f"{ROLE_LABEL}master")

# The labels that the kubelet may set on its own Node (NodeRestriction; k8s.io/kubelet, well_known_labels.go).
_ALLOWED_LABELS = frozenset(
    {
        "kubernetes.io/hostname",
        "kubernetes.io/arch",
        "kubernetes.io/os",
        "beta.kubernetes.io/instance-type",
        "beta.kubernetes.io/os",
        "beta.kubernetes.io/arch",
        "failure-domain.beta.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region",
        "topology.kubernetes.io/zone",
        "topology.kubernetes.io/region",
    }
)
_ALLOWED_NAMESPACES = ("kubelet.kubernetes.io", "node.kubernetes.io")
_RESTRICTED_NAMESPACES = ("kubernetes.io", "k8s.io")


def worker_may_set(label: str) -> bool:
    """Return whether Kubernetes lets a worker set this label on itself."""
    namespace = label.rpartition("/")[0]
    if not _is_within(namespace, _RESTRICTED_NAMESPACES):
        return True
    return label in _ALLOWED_LABELS or _is_within(namespace, _ALLOWED_NAMESPACES)


def role_labels_in(annotations: Mapping[str, object]) -> dict[str, str]:
    """Return the role labels that the Node annotations of a machine config ask for."""
    return {
        ROLE_LABEL + key.removeprefix(ROLE_ANNOTATION): str(value)
        for key, value in annotations.items()
        if key.startswith(ROLE_ANNOTATION)
    }


def _is_within(namespace: str, parents: tuple[str, ...]) -> bool:
    return any(namespace == parent or namespace.endswith(f".{parent}") for parent in parents)
