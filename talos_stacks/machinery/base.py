"""Generate the base documents of a machine config, before patches.

Up to contract 1.13, nearly all settings are in the v1alpha1 document. From 1.14, most have their own document.
"""

from typing import Any

from talos_stacks.machinery.base_multidoc import (
    AUDIT_POLICY,
    POD_SECURITY,
    control_plane_documents,
    default_pod_network,
    image_field,
    machine_documents,
    node_documents,
)
from talos_stacks.machinery.contract import Contract
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, document
from talos_stacks.machinery.releases.talos_features import (
    adds_endpoint_san,
    always_uses_rbac,
    ignores_pod_security_policy,
    omits_empty_network,
    uses_documents,
    uses_hostname_document,
    uses_uki_cmdline,
)
from talos_stacks.machinery.secrets import Bundle, KeyPair, encode_pem
from talos_stacks.machinery.structure import V1ALPHA1
from talos_stacks.machinery.urls import parse_go_url

INSTALLER = "ghcr.io/siderolabs/installer:v1.13.0"
_DISK = "/dev/sda"


def base_documents(
    machine_type: str, cluster_name: str, endpoint: str, kubernetes: str, bundle: Bundle, contract: Contract
) -> list[Document]:
    """Return the base documents for a machine type. ``kubernetes`` is a version without "v", or "" to omit images."""
    controlplane = machine_type == "controlplane"
    if uses_documents(contract):
        machine = {**_identity(machine_type, bundle), "features": {"diskQuotaSupport": True}}
        cluster = {
            "token": bundle.bootstrap_token,
            **({"etcd": {"ca": _encode_pair(bundle.etcd)}} if controlplane else {}),
        }
        return [
            _v1alpha1_document(machine, cluster),
            *machine_documents(INSTALLER, _DISK, bundle),
            *node_documents(machine_type, cluster_name, endpoint, kubernetes, bundle),
            *(control_plane_documents(endpoint, kubernetes, bundle) if controlplane else ()),
        ]
    machine = _machine(machine_type, kubernetes, bundle, contract)
    cluster = _cluster(cluster_name, endpoint, bundle)
    if controlplane:
        machine["nodeLabels"] = {"node.kubernetes.io/exclude-from-external-load-balancers": ""}
        cluster |= _control_plane(endpoint, kubernetes, bundle, contract)
    return [
        _v1alpha1_document(machine, cluster),
        *([document("HostnameConfig", auto="stable")] if uses_hostname_document(contract) else ()),
    ]


def _v1alpha1_document(machine: dict[str, Any], cluster: dict[str, Any]) -> Document:
    values = {"version": V1ALPHA1_KIND, "debug": False, "persist": True, "machine": machine, "cluster": cluster}
    return Document(V1ALPHA1_KIND, V1ALPHA1, values)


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
    if uses_uki_cmdline(contract):
        install["grubUseUKICmdline"] = True
    if not always_uses_rbac(contract):
        features |= {"rbac": True, "stableHostname": True, "apidCheckExtKeyUsage": True}
    return {
        **_identity(machine_type, bundle),
        "kubelet": {
            **image_field("ghcr.io/siderolabs/kubelet", kubernetes),
            "defaultRuntimeSeccompProfileEnabled": True,
            "disableManifestsDirectory": True,
        },
        "install": install,
        "features": features,
        **({} if omits_empty_network(contract) else {"network": {}}),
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
        **image_field("registry.k8s.io/kube-apiserver", kubernetes),
        "admissionControl": [{"name": "PodSecurity", "configuration": POD_SECURITY}],
        "auditPolicy": AUDIT_POLICY,
    }
    if not adds_endpoint_san(contract):
        api_server["certSANs"] = [parse_go_url(endpoint).hostname]
    if not ignores_pod_security_policy(contract):
        api_server["disablePodSecurityPolicy"] = True
    secretbox = bundle.secretbox_encryption_secret
    return {
        **({"secretboxEncryptionSecret": secretbox} if secretbox else {}),
        "ca": _encode_pair(bundle.k8s),
        "aggregatorCA": _encode_pair(bundle.k8s_aggregator),
        "serviceAccount": {"key": encode_pem(bundle.k8s_service_account.key)},
        "apiServer": api_server,
        "controllerManager": image_field("registry.k8s.io/kube-controller-manager", kubernetes),
        "proxy": image_field("registry.k8s.io/kube-proxy", kubernetes),
        "scheduler": image_field("registry.k8s.io/kube-scheduler", kubernetes),
        "etcd": {"ca": _encode_pair(bundle.etcd)},
    }


def _encode_pair(pair: KeyPair, with_key: bool = True) -> dict[str, str]:
    crt = {"crt": encode_pem(pair.crt)}
    return crt | {"key": encode_pem(pair.key)} if with_key else crt
