"""Generate the base documents of a machine config, before patches.

Up to contract 1.13, nearly all settings are in the v1alpha1 document. From 1.14, most have their own document, and
from 1.15 so does etcd.
"""

from typing import Any

from talos_stacks.machinery.contract import Contract
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, document
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, encryption_config, providers_of
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.releases import talos_features
from talos_stacks.machinery.secrets import Bundle, KeyPair, encode_pem
from talos_stacks.machinery.structure import V1ALPHA1

_POD_SECURITY = {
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

INSTALLER = "ghcr.io/siderolabs/installer:v1.13.0"
_DISK = "/dev/sda"
_RESERVED_MEMORY = {"controlplane": "512Mi", "worker": "384Mi"}


def default_pod_network() -> dict[str, Any]:
    """Return the domain and the subnets that Talos generates, and that it assumes if a config has none."""
    return {"dnsDomain": "cluster.local", "podSubnets": ["10.244.0.0/16"], "serviceSubnets": ["10.96.0.0/12"]}


def _image_field(name: str, kubernetes: str) -> dict[str, str]:
    return {"image": f"{name}:v{kubernetes}"} if kubernetes else {}


def _pem_pair(pair: KeyPair) -> dict[str, str]:
    return {"cert": pair.crt, "key": pair.key}


def base_documents(
    machine_type: str, cluster_name: str, endpoint: str, kubernetes: str, bundle: Bundle, contract: Contract
) -> list[Document]:
    """Return the base documents for a machine type. ``kubernetes`` is a version without "v", or "" to omit images."""
    controlplane = machine_type == "controlplane"
    if talos_features.uses_documents(contract):
        return [
            _remaining_v1alpha1(machine_type, bundle, contract),
            *_machine_documents(machine_type, bundle, contract),
            *_node_documents(machine_type, cluster_name, endpoint, kubernetes, bundle),
            _kube_prism_document(contract),
            *(_control_plane_documents(endpoint, kubernetes, bundle) if controlplane else ()),
            *(_etcd_documents(bundle) if controlplane and talos_features.uses_etcd_documents(contract) else ()),
        ]
    machine = _machine(machine_type, kubernetes, bundle, contract)
    cluster = _cluster(cluster_name, endpoint, bundle)
    if controlplane:
        machine["nodeLabels"] = {"node.kubernetes.io/exclude-from-external-load-balancers": ""}
        cluster |= _control_plane(endpoint, kubernetes, bundle, contract)
    return [
        _v1alpha1_document(machine, cluster),
        *([document("HostnameConfig", auto="stable")] if talos_features.uses_hostname_document(contract) else ()),
    ]


def _v1alpha1_document(machine: dict[str, Any], cluster: dict[str, Any]) -> Document:
    values = {"version": V1ALPHA1_KIND, "debug": False, "persist": True, "machine": machine, "cluster": cluster}
    return Document(V1ALPHA1_KIND, V1ALPHA1, values)


def _remaining_v1alpha1(machine_type: str, bundle: Bundle, contract: Contract) -> Document:
    """Return the v1alpha1 document of a contract that has most settings in other documents."""
    features = {"diskQuotaSupport": True}
    if machine_type == "worker" and talos_features.has_resource_documents(contract):
        features["trustdCheckExtKeyUsage"] = True
    cluster: dict[str, Any] = {"token": bundle.bootstrap_token}
    if machine_type == "controlplane" and not talos_features.uses_etcd_documents(contract):
        cluster["etcd"] = {"ca": _encode_pair(bundle.etcd)}
    return _v1alpha1_document({**_identity(machine_type, bundle), "features": features}, cluster)


def _identity(machine_type: str, bundle: Bundle) -> dict[str, Any]:
    ca = _encode_pair(bundle.os, with_key=machine_type == "controlplane")
    return {"type": machine_type, "token": bundle.trustd_token, "ca": ca}


def _machine(machine_type: str, kubernetes: str, bundle: Bundle, contract: Contract) -> dict[str, Any]:
    features: dict[str, Any] = {
        "diskQuotaSupport": True,
        "kubePrism": {"enabled": True, "port": 7445},
        "hostDNS": {"enabled": True, "forwardKubeDNSToHost": True},
    }
    install: dict[str, Any] = {"disk": _DISK, "image": INSTALLER, "wipe": False}
    if talos_features.uses_uki_cmdline(contract):
        install["grubUseUKICmdline"] = True
    if not talos_features.always_uses_rbac(contract):
        features |= {"rbac": True, "stableHostname": True, "apidCheckExtKeyUsage": True}
    return {
        **_identity(machine_type, bundle),
        "kubelet": {
            **_image_field("ghcr.io/siderolabs/kubelet", kubernetes),
            "defaultRuntimeSeccompProfileEnabled": True,
            "disableManifestsDirectory": True,
        },
        "install": install,
        "features": features,
        **({} if talos_features.omits_empty_network(contract) else {"network": {}}),
    }


def _cluster(cluster_name: str, endpoint: str, bundle: Bundle) -> dict[str, Any]:
    return {
        "id": bundle.cluster_id,
        "secret": bundle.cluster_secret,
        "controlPlane": {"endpoint": parse_go_url(endpoint).text},
        "clusterName": cluster_name,
        "network": default_pod_network(),
        "token": bundle.bootstrap_token,
        "ca": _encode_pair(bundle.k8s, with_key=False),
        "discovery": {"enabled": True, "registries": {"kubernetes": {"disabled": True}}},
    }


def _control_plane(endpoint: str, kubernetes: str, bundle: Bundle, contract: Contract) -> dict[str, Any]:
    api_server: dict[str, Any] = {
        **_image_field("registry.k8s.io/kube-apiserver", kubernetes),
        "admissionControl": [{"name": "PodSecurity", "configuration": _POD_SECURITY}],
        "auditPolicy": AUDIT_POLICY,
    }
    if not talos_features.adds_endpoint_san(contract):
        api_server["certSANs"] = [parse_go_url(endpoint).hostname]
    if not talos_features.ignores_pod_security_policy(contract):
        api_server["disablePodSecurityPolicy"] = True
    secretbox = bundle.secretbox_encryption_secret
    return {
        **({"secretboxEncryptionSecret": secretbox} if secretbox else {}),
        "ca": _encode_pair(bundle.k8s),
        "aggregatorCA": _encode_pair(bundle.k8s_aggregator),
        "serviceAccount": {"key": encode_pem(bundle.k8s_service_account.key)},
        "apiServer": api_server,
        "controllerManager": _image_field("registry.k8s.io/kube-controller-manager", kubernetes),
        "proxy": _image_field("registry.k8s.io/kube-proxy", kubernetes),
        "scheduler": _image_field("registry.k8s.io/kube-scheduler", kubernetes),
        "etcd": {"ca": _encode_pair(bundle.etcd)},
    }


def _encode_pair(pair: KeyPair, with_key: bool = True) -> dict[str, str]:
    crt = {"crt": encode_pem(pair.crt)}
    return crt | {"key": encode_pem(pair.key)} if with_key else crt


def _machine_documents(machine_type: str, bundle: Bundle, contract: Contract) -> list[Document]:
    """Return the documents that are unrelated to Kubernetes."""
    selector = {"match": f'disk.dev_path == "{_DISK}"'}
    has_resources = talos_features.has_resource_documents(contract)
    reserved = {"memory": _RESERVED_MEMORY[machine_type]}
    return [
        document("DiscoveryServiceConfig", name="default", endpoint="https://discovery.talos.dev/"),
        document("DiscoveryIdentityConfig", clusterID=bundle.cluster_id, clusterSecret=bundle.cluster_secret),
        document(
            "UnattendedInstallConfig",
            installer={"image": INSTALLER},
            provisioning={"diskSelector": selector, "wipe": False},
        ),
        document("ResolverConfig", hostDNS={"enabled": True, "forwardKubeDNSToHost": True}),
        document("VolumeConfig", name="EPHEMERAL", mount={"secure": True}),
        document("FilesystemTrimConfig", interval="168h0m0s"),
        *([document("DiskSMARTConfig", interval="30m0s")] if has_resources else ()),
        document("SecurityProfileConfig", workloadIsolation=True),
        *([document("WorkloadResourceConfig", reserved=reserved)] if has_resources else ()),
        document("HostnameConfig", auto="stable"),
    ]


def _node_documents(
    machine_type: str, cluster_name: str, endpoint: str, kubernetes: str, bundle: Bundle
) -> list[Document]:
    """Return the Kubernetes documents that every node has. The arguments are those of ``base_documents``."""
    node: dict[str, Any] = {}
    authority: dict[str, Any] = {"acceptedCAs": [bundle.k8s.crt]}
    if machine_type == "controlplane":
        labels = {_CONTROL_PLANE_ROLE: "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
        node = {"labels": labels, "taints": {_CONTROL_PLANE_ROLE: "NoSchedule"}}
        authority = {"issuingCA": _pem_pair(bundle.k8s)}
    kubelet = _image_field("ghcr.io/siderolabs/kubelet", kubernetes)
    return [
        document("KubeClusterConfig", clusterName=cluster_name, endpoint=parse_go_url(endpoint).text),
        document("KubeNodeConfig", **node),
        document("KubeletConfig", **kubelet, defaultRuntimeSeccompProfileEnabled=True),
        document("KubeNetworkConfig", **default_pod_network()),
        document("KubeAPIServerCAConfig", **authority),
    ]


def _kube_prism_document(contract: Contract) -> Document:
    if talos_features.has_resource_documents(contract):
        return document("KubePrismConfig", port=7445, readinessCheck=True)
    return document("KubePrismConfig", port=7445)


def _etcd_documents(bundle: Bundle) -> list[Document]:
    return [document("EtcdCAConfig", issuingCA=_pem_pair(bundle.etcd)), document("EtcdMemberConfig")]


def _control_plane_documents(endpoint: str, kubernetes: str, bundle: Bundle) -> list[Document]:
    issuer = {"privateKey": bundle.k8s_service_account.key, "issuerURL": parse_go_url(endpoint).text}
    images = {name: _image_field(f"registry.k8s.io/kube-{name}", kubernetes) for name in _COMPONENTS}
    return [
        document("KubeAggregatorCAConfig", issuingCA=_pem_pair(bundle.k8s_aggregator)),
        document("KubeAdmissionControlConfig", name="PodSecurity", configuration=_POD_SECURITY),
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
