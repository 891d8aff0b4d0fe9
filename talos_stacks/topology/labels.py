"""The labels that Kubernetes allows a node to set on itself."""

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


def _is_within(namespace: str, parents: tuple[str, ...]) -> bool:
    return any(namespace == parent or namespace.endswith(f".{parent}") for parent in parents)
