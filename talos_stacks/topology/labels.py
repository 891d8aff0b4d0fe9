"""Labels that a node may give itself."""

# What kubelet may set on its own Node (NodeRestriction; k8s.io/kubelet, well_known_labels.go).
_OWN_LABELS = frozenset(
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
_OWN_NAMESPACES = ("kubelet.kubernetes.io", "node.kubernetes.io")
_KUBERNETES = ("kubernetes.io", "k8s.io")


def worker_may_set(label: str) -> bool:
    """Whether Kubernetes lets a worker set this label on itself."""
    namespace = label.rpartition("/")[0]
    if not _within(namespace, _KUBERNETES):
        return True
    return label in _OWN_LABELS or _within(namespace, _OWN_NAMESPACES)


def _within(namespace: str, parents: tuple[str, ...]) -> bool:
    return any(namespace == parent or namespace.endswith(f".{parent}") for parent in parents)
