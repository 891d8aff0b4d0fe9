"""Generate the base documents for contract 1.14 and later, where each feature has its own document."""

from typing import Any

from talos_stacks.machinery.documents import Document, document
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, encryption_config, providers_of
from talos_stacks.machinery.secrets import Bundle, KeyPair
from talos_stacks.machinery.urls import parse_go_url

POD_SECURITY = {
    "apiVersion": "pod-security.admission.config.k8s.io/v1alpha1",
    "kind": "PodSecurityConfiguration",
    "defaults": {
        "enforce": "baseline",
        "enforce-version": "latest",
        "audit": "restricted",
        "audit-version": "latest",
        "warn": "restricted",
        "warn-version": "latest",
    },
    "exemptions": {"usernames": [], "runtimeClasses": [], "namespaces": ["kube-system"]},
}
AUDIT_POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}

_CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane"
ANONYMOUS_AUTH = {"enabled": True, "conditions": [{"path": path} for path in ("/livez", "/readyz", "/healthz")]}
"""Anonymous authentication as Talos configures it: allowed only for the API server's health endpoints."""
_COMPONENTS = ("apiserver", "controller-manager", "scheduler", "proxy")


def machine_documents(installer: str, disk: str, bundle: Bundle) -> list[Document]:
    """Return the documents that are unrelated to Kubernetes."""
    selector = {"match": f'disk.dev_path == "{disk}"'}
    return [
        document("DiscoveryServiceConfig", name="default", endpoint="https://discovery.talos.dev/"),
        document("DiscoveryIdentityConfig", clusterID=bundle.cluster_id, clusterSecret=bundle.cluster_secret),
        document(
            "UnattendedInstallConfig",
            installer={"image": installer},
            provisioning={"diskSelector": selector, "wipe": False},
        ),
        document("ResolverConfig", hostDNS={"enabled": True, "forwardKubeDNSToHost": True}),
        document("VolumeConfig", name="EPHEMERAL", mount={"secure": True}),
        document("FilesystemTrimConfig", interval="168h0m0s"),
        document("SecurityProfileConfig", workloadIsolation=True),
        document("HostnameConfig", auto="stable"),
    ]


def node_documents(
    machine_type: str, cluster_name: str, endpoint: str, kubernetes: str, bundle: Bundle
) -> list[Document]:
    """Return the Kubernetes documents that every node has. The arguments are those of ``base_documents``."""
    node: dict[str, Any] = {}
    authority: dict[str, Any] = {"acceptedCAs": [bundle.k8s.crt]}
    if machine_type == "controlplane":
        labels = {_CONTROL_PLANE_ROLE: "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
        node = {"labels": labels, "taints": {_CONTROL_PLANE_ROLE: "NoSchedule"}}
        authority = {"issuingCA": _pem_pair(bundle.k8s)}
    kubelet = image_field("ghcr.io/siderolabs/kubelet", kubernetes)
    return [
        document("KubeClusterConfig", clusterName=cluster_name, endpoint=parse_go_url(endpoint).text),
        document("KubeNodeConfig", **node),
        document("KubeletConfig", **kubelet, defaultRuntimeSeccompProfileEnabled=True),
        document("KubeNetworkConfig", **default_pod_network()),
        document("KubeAPIServerCAConfig", **authority),
        document("KubePrismConfig", port=7445),
    ]


def control_plane_documents(endpoint: str, kubernetes: str, bundle: Bundle) -> list[Document]:
    """Return the documents for the control plane components."""
    issuer = {"privateKey": bundle.k8s_service_account.key, "issuerURL": parse_go_url(endpoint).text}
    images = {name: image_field(f"registry.k8s.io/kube-{name}", kubernetes) for name in _COMPONENTS}
    return [
        document("KubeAggregatorCAConfig", issuingCA=_pem_pair(bundle.k8s_aggregator)),
        document("KubeAdmissionControlConfig", name="PodSecurity", configuration=POD_SECURITY),
        document("KubeAuditPolicyConfig", configuration=AUDIT_POLICY),
        document("KubeAuthenticationConfig", configuration={"anonymous": ANONYMOUS_AUTH, "jwt": []}),
        document("KubeAuthorizerConfig", name="node", type="Node"),
        document("KubeAuthorizerConfig", name="rbac", type="RBAC"),
        document(ENCRYPTION_KIND, config=encryption_config(providers_of(bundle))),
        document("KubeServiceAccountConfig", issuer=issuer),
        document("KubeAPIServerConfig", **images["apiserver"]),
        document("KubeControllerManagerConfig", **images["controller-manager"]),
        document("KubeSchedulerConfig", **images["scheduler"]),
        document("KubeProxyConfig", **images["proxy"]),
        document("KubeFlannelCNIConfig", backendType="vxlan", backendPort=4789),
        document("KubeCoreDNSConfig", enabled=True),
    ]


def default_pod_network() -> dict[str, Any]:
    """Return the domain and the subnets that Talos generates, and that it assumes if a config has none."""
    return {"dnsDomain": "cluster.local", "podSubnets": ["10.244.0.0/16"], "serviceSubnets": ["10.96.0.0/12"]}


def image_field(name: str, kubernetes: str) -> dict[str, str]:
    """Return the image field of a Kubernetes component, or an empty dict if there is no version."""
    return {"image": f"{name}:v{kubernetes}"} if kubernetes else {}


def _pem_pair(pair: KeyPair) -> dict[str, str]:
    return {"cert": pair.crt, "key": pair.key}
