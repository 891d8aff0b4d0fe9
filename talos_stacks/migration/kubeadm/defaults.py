"""The default flags and resources that kubeadm gives each component, in its phases control-plane and etcd."""

from talos_stacks.migration.kubeadm.configuration import ClusterConfiguration

_KUBECONFIG = ("kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig")
_ARGUMENTS = {
    "apiServer": {
        "allow-privileged": "true",
        "authorization-mode": "Node,RBAC",
        "client-ca-file": "{pki}/ca.crt",
        "enable-admission-plugins": "NodeRestriction",
        "enable-bootstrap-token-auth": "true",
        "etcd-cafile": "{pki}/etcd/ca.crt",
        "etcd-certfile": "{pki}/apiserver-etcd-client.crt",
        "etcd-keyfile": "{pki}/apiserver-etcd-client.key",
        "etcd-servers": "https://127.0.0.1:2379",
        "kubelet-client-certificate": "{pki}/apiserver-kubelet-client.crt",
        "kubelet-client-key": "{pki}/apiserver-kubelet-client.key",
        "kubelet-preferred-address-types": "InternalIP,ExternalIP,Hostname",
        "proxy-client-cert-file": "{pki}/front-proxy-client.crt",
        "proxy-client-key-file": "{pki}/front-proxy-client.key",
        "requestheader-allowed-names": "front-proxy-client",
        "requestheader-client-ca-file": "{pki}/front-proxy-ca.crt",
        "requestheader-extra-headers-prefix": "X-Remote-Extra-",
        "requestheader-group-headers": "X-Remote-Group",
        "requestheader-username-headers": "X-Remote-User",
        "secure-port": "6443",
        "service-account-issuer": "https://kubernetes.default.svc.{domain}",
        "service-account-key-file": "{pki}/sa.pub",
        "service-account-signing-key-file": "{pki}/sa.key",
        "service-cluster-ip-range": "{services}",
        "tls-cert-file": "{pki}/apiserver.crt",
        "tls-private-key-file": "{pki}/apiserver.key",
    },
    "controllerManager": {
        **dict.fromkeys(_KUBECONFIG, "/etc/kubernetes/controller-manager.conf"),
        "allocate-node-cidrs": "true",
        "bind-address": "127.0.0.1",
        "client-ca-file": "{pki}/ca.crt",
        "cluster-cidr": "{pods}",
        "cluster-name": "{cluster}",
        "cluster-signing-cert-file": "{pki}/ca.crt",
        "cluster-signing-key-file": "{pki}/ca.key",
        "controllers": "*,bootstrapsigner,tokencleaner",
        "leader-elect": "true",
        "requestheader-client-ca-file": "{pki}/front-proxy-ca.crt",
        "root-ca-file": "{pki}/ca.crt",
        "service-account-private-key-file": "{pki}/sa.key",
        "service-cluster-ip-range": "{services}",
        "use-service-account-credentials": "true",
    },
    "scheduler": {
        **dict.fromkeys(_KUBECONFIG, "/etc/kubernetes/scheduler.conf"),
        "bind-address": "127.0.0.1",
        "leader-elect": "true",
    },
    "etcd": {
        "cert-file": "{pki}/etcd/server.crt",
        "client-cert-auth": "true",
        "data-dir": "{data}",
        "experimental-initial-corrupt-check": "true",
        "experimental-watch-progress-notify-interval": "5s",
        "feature-gates": "InitialCorruptCheck=true",
        "key-file": "{pki}/etcd/server.key",
        "listen-metrics-urls": "http://127.0.0.1:2381",
        "peer-cert-file": "{pki}/etcd/peer.crt",
        "peer-client-cert-auth": "true",
        "peer-key-file": "{pki}/etcd/peer.key",
        "peer-trusted-ca-file": "{pki}/etcd/ca.crt",
        "snapshot-count": "10000",
        "trusted-ca-file": "{pki}/etcd/ca.crt",
        "watch-progress-notify-interval": "5s",
    },
}
RESOURCES = {
    "apiServer": {"cpu": "250m"},
    "controllerManager": {"cpu": "200m"},
    "scheduler": {"cpu": "100m"},
    "etcd": {"cpu": "100m", "memory": "100Mi"},
}
"""The default resource requests of kubeadm's static pods."""
PER_NODE = frozenset(
    (
        *("advertise-address", "name", "listen-client-urls", "advertise-client-urls", "listen-peer-urls"),
        *("initial-advertise-peer-urls", "initial-cluster", "initial-cluster-state"),
    )
)
"""Flags that differ on each control plane node. Talos derives them itself."""


def default_arguments(section: str, config: ClusterConfiguration) -> dict[str, tuple[str, ...]]:
    """Return kubeadm's default flags for a component, by name."""
    values = {
        "pki": config.certificates,
        "domain": config.dns_domain,
        "services": config.service_subnet,
        "pods": config.pod_subnet,
        "cluster": config.cluster_name,
        "data": config.text("etcd", "local", "dataDir") or "/var/lib/etcd",
    }
    arguments: dict[str, tuple[str, ...]] = {
        name: (text.format_map(values),) for name, text in _ARGUMENTS[section].items()
    }
    if section == "apiServer" and config.external_etcd:
        arguments["etcd-servers"] = (",".join(config.external_endpoints),)
        for name, field in (("etcd-cafile", "caFile"), ("etcd-certfile", "certFile"), ("etcd-keyfile", "keyFile")):
            arguments[name] = (str(config.external_etcd.get(field)),)
    return arguments
