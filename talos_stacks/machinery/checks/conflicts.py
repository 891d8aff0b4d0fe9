"""Detect settings that are in both a typed document and the v1alpha1 document."""

from collections.abc import Iterator

from talos_stacks.machinery.checks.problems import Problems, Values, is_address
from talos_stacks.machinery.values import get

# For each document kind, the v1alpha1 fields that must be absent.
_MUST_BE_ABSENT = {
    "DiscoveryServiceConfig": "cluster.discovery",
    "ImageCacheConfig": "machine.features.imageCache",
    "KubeAPIServerCAConfig": "cluster.ca",
    "KubeAPIServerConfig": "cluster.apiServer",
    "KubeAggregatorCAConfig": "cluster.aggregatorCA",
    "KubeClusterConfig": "cluster.controlPlane.endpoint",
    "KubeControllerManagerConfig": "cluster.controllerManager machine.controlPlane.controllerManager",
    "KubeCoreDNSConfig": "cluster.coreDNS",
    "KubeCredentialProviderConfig": "machine.kubelet",
    "KubeFlannelCNIConfig": "cluster.network",
    "KubeNetworkConfig": "cluster.network",
    "KubeNodeConfig": "cluster.allowSchedulingOnControlPlanes cluster.allowSchedulingOnMasters "
    "machine.kubelet.skipNodeRegistration machine.kubelet.registerWithFQDN machine.kubelet.nodeIP "
    "machine.nodeLabels machine.nodeAnnotations machine.nodeTaints",
    "KubePrismConfig": "machine.features.kubePrism",
    "KubeProxyConfig": "cluster.proxy",
    "KubeSchedulerConfig": "cluster.scheduler machine.controlPlane.scheduler",
    "KubeServiceAccountConfig": "cluster.serviceAccount",
    "KubeSpanConfig": "machine.network.kubespan",
    "KubeTalosAPIAccessConfig": "machine.features.kubernetesTalosAPIAccess",
    "KubeletConfig": "machine.kubelet",
    "ResolverConfig": "machine.network.searchDomains",
    "UnattendedInstallConfig": "machine.install",
}
# For each document kind, the v1alpha1 fields that must be absent, empty, 0 or false.
_MUST_BE_EMPTY = {
    "CRIBaseRuntimeSpecConfig": "machine.baseRuntimeSpecOverrides",
    "DiscoveryIdentityConfig": "cluster.id cluster.secret",
    "HostnameConfig": "machine.network.hostname machine.features.stableHostname",
    "KubeAPIServerConfig": "cluster.controlPlane.localAPIServerPort",
    "KubeAdmissionControlConfig": "cluster.apiServer.admissionControl",
    "KubeAuditPolicyConfig": "cluster.apiServer.auditPolicy",
    "KubeAuthorizerConfig": "cluster.apiServer.admissionControl",
    "KubeClusterConfig": "cluster.clusterName",
    "KubeEtcdEncryptionConfig": "cluster.secretboxEncryptionSecret cluster.aescbcEncryptionSecret",
    "ResolverConfig": "machine.network.disableSearchDomain",
    "TimeSyncConfig": "machine.time.disabled machine.time.servers machine.time.bootTimeout",
}


def conflicting_fields(kind: str) -> tuple[tuple[str, ...], ...]:
    """Return the v1alpha1 fields that conflict with a document kind."""
    fields = f"{_MUST_BE_ABSENT.get(kind, '')} {_MUST_BE_EMPTY.get(kind, '')}".split()
    return tuple(tuple(field.split(".")) for field in fields)


def check_conflicts(kind: str, values: Values, legacy: Values, problems: Problems) -> None:
    """Check that the v1alpha1 document sets no field that conflicts with a typed document."""
    for field in _find_conflicts(kind, values, legacy):
        problems.error(field, "is also set; remove it")


def _find_conflicts(kind: str, values: Values, legacy: Values) -> Iterator[str]:
    yield from (field for field in _MUST_BE_ABSENT.get(kind, "").split() if get(legacy, *field.split(".")) is not None)
    yield from (field for field in _MUST_BE_EMPTY.get(kind, "").split() if get(legacy, *field.split(".")))
    if kind == "ResolverConfig":
        if any(map(is_address, get(legacy, "machine", "network", "nameservers") or ())):
            yield "machine.network.nameservers"
        if values.get("hostDNS") and get(legacy, "machine", "features", "hostDNS") is not None:
            yield "machine.features.hostDNS"
    elif kind == "VolumeConfig" and get(values, "encryption", "provider") not in (None, "none"):
        partition = values.get("name", "").lower()
        if get(legacy, "machine", "systemDiskEncryption", partition) is not None:
            yield f"machine.systemDiskEncryption.{partition}"
