"""Validate how documents relate: their dependencies, and settings that are also in the v1alpha1 document."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.machinery.checks import containers, hypervisor, links, workload_resources
from talos_stacks.machinery.checks.kubernetes import TOKEN_WEBHOOK_FLAGS
from talos_stacks.machinery.checks.problems import Problems, Values, is_address
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.releases.talos_features import has_workload_cgroups, warns_about_routes
from talos_stacks.machinery.values import get

CONTROL_PLANE_KINDS = (
    "EtcdCAConfig",
    "EtcdMemberConfig",
    "KubeAPIServerConfig",
    "KubeAdmissionControlConfig",
    "KubeAggregatorCAConfig",
    "KubeAuditPolicyConfig",
    "KubeAuthenticationConfig",
    "KubeAuthenticationWebhookConfig",
    "KubeAuthorizerConfig",
    "KubeControllerManagerConfig",
    "KubeCoreDNSConfig",
    "KubeEtcdEncryptionConfig",
    "KubeFlannelCNIConfig",
    "KubeProxyConfig",
    "KubeSchedulerConfig",
    "KubeServiceAccountConfig",
    "KubeTalosAPIAccessConfig",
)
_LABEL = "node-role.kubernetes.io/control-plane"

# For each document kind, the v1alpha1 fields that must be absent.
_MUST_BE_ABSENT = {
    "DiscoveryServiceConfig": "cluster.discovery",
    "EtcdCAConfig": "cluster.etcd",
    "EtcdMemberConfig": "cluster.etcd",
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


def check_cross_document(configuration: Configuration, mode: str, problems: Problems) -> None:
    _check_dns(configuration, mode, problems)
    _check_discovery(configuration, problems)
    containers.check_container_references(configuration, problems)
    hypervisor.check_storage_references(configuration, problems)
    workload_resources.check_scaling_conflicts(configuration, problems)
    if mode != "container" and has_workload_cgroups(problems.release):
        workload_resources.check_kubelet_conflicts(configuration, problems)
        hypervisor.check_cpu_slices(configuration, problems)
    if warns_about_routes(problems.release):
        links.check_repeated_routes(configuration, problems)
    _check_kubernetes(configuration, problems)
    if configuration.complete and configuration.machine_type == "controlplane":
        _check_control_plane(configuration, problems)
        return
    for document in configuration.documents:
        if document.kind in CONTROL_PLANE_KINDS:
            problems.for_document(document.title).error("", "this document is allowed only on control plane nodes")


def _check_dns(configuration: Configuration, mode: str, problems: Problems) -> None:
    resolver = next((document.values for document in configuration.of_kind("ResolverConfig")), {})
    dns = configuration.find("machine", "features", "hostDNS") or {}
    if mode == "container" and not (dns.get("enabled") and dns.get("forwardKubeDNSToHost")):
        problems.for_document("ResolverConfig").error(
            "hostDNS", "requires enabled and forwardKubeDNSToHost in container mode"
        )
    if any("protocol" in server for server in resolver.get("nameservers", ())) and not dns.get("enabled"):
        problems.for_document("ResolverConfig").error("hostDNS.enabled", "is required for nameservers with a protocol")


def _check_discovery(configuration: Configuration, problems: Problems) -> None:
    services = configuration.of_kind("DiscoveryServiceConfig")
    if services and not (configuration.find("cluster", "id") and configuration.find("cluster", "secret")):
        problems.for_document(services[0].title).error("", "a DiscoveryIdentityConfig is required")
    documents = [(document.values, document.title, ()) for document in configuration.of_kind("KubeSpanConfig")]
    field = ("machine", "network", "kubespan")
    kubespan, title, path = (*documents, (configuration.find(*field) or {}, "", field))[0]
    discovery = configuration.find("cluster", "discovery") or {}
    has_discovery = discovery.get("enabled") and not get(discovery, "registries", "service", "disabled")
    if kubespan.get("enabled") and not has_discovery:
        kubespan_problems = replace(problems, document=title)
        kubespan_problems.error("", "KubeSpan requires a DiscoveryServiceConfig", *path, "enabled")


def _has_kubernetes(configuration: Configuration) -> bool:
    fields = (configuration.find("cluster", key) for key in ("ca", "acceptedCAs"))
    return bool(configuration.of_kind("KubeAPIServerCAConfig")) or any(value is not None for value in fields)


def _check_kubernetes(configuration: Configuration, problems: Problems) -> None:
    if _has_kubernetes(configuration) and not configuration.endpoint:
        problems.error("", "a KubeClusterConfig is required, with the cluster's name and endpoint", "cluster")
    if configuration.of_kind("EtcdMemberConfig") and not configuration.of_kind("EtcdCAConfig"):
        problems.for_document("EtcdMemberConfig").error("", "an EtcdCAConfig is required")


def _check_control_plane(configuration: Configuration, problems: Problems) -> None:
    keys = [configuration.find("cluster", f"{kind}EncryptionSecret") for kind in ("secretbox", "aescbc")]
    encrypts = any(keys) or configuration.of_kind("KubeEtcdEncryptionConfig")
    if _has_kubernetes(configuration) and not encrypts:
        problems.error("cluster.secretboxEncryptionSecret", "is required from Talos 1.14, to encrypt Secrets at rest")
    for node in configuration.of_kind("KubeNodeConfig"):
        if _LABEL not in node.values.get("labels", {}) and not node.values.get("skipNodeRegistration"):
            problems.for_document(node.title).warn("labels", f"should have {_LABEL} on a control plane")


def conflicting_fields(kind: str) -> tuple[tuple[str, ...], ...]:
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
    elif kind == "KubeAuthenticationWebhookConfig":
        flags = get(legacy, "cluster", "apiServer", "extraArgs") or ()
        yield from (f"cluster.apiServer.extraArgs.{flag}" for flag in flags if flag.startswith(TOKEN_WEBHOOK_FLAGS))
    elif kind == "SeccompProfileConfig":
        for index, profile in enumerate(get(legacy, "machine", "seccompProfiles") or ()):
            if get(profile, "name") == values.get("name"):
                yield f"machine.seccompProfiles[{index}]"
    elif kind == "VolumeConfig" and get(values, "encryption", "provider") not in (None, "none"):
        partition = values.get("name", "").lower()
        if get(legacy, "machine", "systemDiskEncryption", partition) is not None:
            yield f"machine.systemDiskEncryption.{partition}"
