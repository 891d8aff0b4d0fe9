"""Checks of what a typed document and the v1alpha1 document say about the same thing."""

from collections.abc import Iterator

from talos_stacks.machinery.checks.problems import Problems, Values, is_address
from talos_stacks.machinery.values import get

# The places of the v1alpha1 document that must be absent beside a document of a kind.
_ABSENT = {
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
# Those that may be there empty, 0 or false.
_EMPTY = {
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


def rivals(kind: str) -> tuple[tuple[str, ...], ...]:
    """Return the places of the v1alpha1 document that say what documents of a kind say."""
    places = f"{_ABSENT.get(kind, '')} {_EMPTY.get(kind, '')}".split()
    return tuple(tuple(place.split(".")) for place in places)


def check_conflicts(kind: str, values: Values, legacy: Values, problems: Problems) -> None:
    """Check that the v1alpha1 document does not say what a document of a kind says."""
    for place in _rivals(kind, values, legacy):
        problems.error(place, "is set too: take it out")


def _rivals(kind: str, values: Values, legacy: Values) -> Iterator[str]:
    yield from (place for place in _ABSENT.get(kind, "").split() if get(legacy, *place.split(".")) is not None)
    yield from (place for place in _EMPTY.get(kind, "").split() if get(legacy, *place.split(".")))
    if kind == "ResolverConfig":
        if any(map(is_address, get(legacy, "machine", "network", "nameservers") or ())):
            yield "machine.network.nameservers"
        if values.get("hostDNS") and get(legacy, "machine", "features", "hostDNS") is not None:
            yield "machine.features.hostDNS"
    elif kind == "VolumeConfig" and get(values, "encryption", "provider") not in (None, "none"):
        partition = values.get("name", "").lower()
        if get(legacy, "machine", "systemDiskEncryption", partition) is not None:
            yield f"machine.systemDiskEncryption.{partition}"
