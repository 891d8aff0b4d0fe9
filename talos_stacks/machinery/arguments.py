"""Command-line arguments that Talos manages. A component does not start if extraArgs overrides one of them."""

from talos_stacks.machinery.releases.talos_features import manages_etcd_feature_gates
from talos_stacks.machinery.structure import Release

_KUBECONFIGS = frozenset({"authentication-kubeconfig", "authorization-kubeconfig"})
MANAGED_ARGUMENTS = {
    "apiServer": frozenset(
        (
            *("authorization-config", "client-ca-file", "encryption-provider-config", "etcd-cafile"),
            *("etcd-certfile", "etcd-keyfile", "etcd-servers", "kubelet-client-certificate"),
            *("kubelet-client-key", "proxy-client-cert-file", "proxy-client-key-file"),
            *("requestheader-client-ca-file", "service-account-key-file", "service-account-signing-key-file"),
            *("tls-cert-file", "tls-min-version", "tls-private-key-file"),
        )
    ),
    "controllerManager": _KUBECONFIGS
    | {"cluster-signing-cert-file", "cluster-signing-key-file", "root-ca-file", "service-account-private-key-file"},
    "scheduler": _KUBECONFIGS | {"config", "kubeconfig"},
    "etcd": frozenset(
        (
            *("auto-tls", "cert-file", "client-cert-auth", "data-dir", "experimental-compact-hash-check-enabled"),
            *("experimental-initial-corrupt-check", "experimental-watch-progress-notify-interval", "key-file"),
            *("listen-client-urls", "listen-peer-urls", "name", "peer-auto-tls", "peer-cert-file"),
            *("peer-client-cert-auth", "peer-key-file", "peer-trusted-ca-file", "trusted-ca-file"),
            *("feature-gates", "listen-client-http-urls", "tls-min-version", "watch-progress-notify-interval"),
        )
    ),
    "kubelet": frozenset(
        ("bootstrap-kubeconfig", "cert-dir", "config", "container-runtime", "container-runtime-endpoint", "kubeconfig")
    ),
}
"""The managed arguments of each component in Talos 1.10 to 1.15, from Talos's MergeDenied and deny lists."""
_ADDED_IN_1_14 = {
    "apiServer": {"tls-min-version"},
    "etcd": {"feature-gates", "listen-client-http-urls", "tls-min-version", "watch-progress-notify-interval"},
}


def required_etcd_arguments(release: Release) -> tuple[str, ...]:
    """Return the arguments that a Talos release always passes to etcd, and that only some etcd versions have."""
    if not manages_etcd_feature_gates(release):
        return "experimental-initial-corrupt-check", "experimental-watch-progress-notify-interval"
    return "feature-gates", "watch-progress-notify-interval"


def managed_arguments(component: str, release: Release) -> frozenset[str]:
    added = _ADDED_IN_1_14.get(component, set())
    return MANAGED_ARGUMENTS[component] - (set() if manages_etcd_feature_gates(release) else added)
