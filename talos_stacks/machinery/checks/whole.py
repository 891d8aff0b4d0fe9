"""Checks of a configuration as a whole, as Talos makes them from 1.14 on: what documents need of one another."""

from dataclasses import replace
from graphlib import CycleError, TopologicalSorter

from talos_stacks.machinery.checks.problems import Problems
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.values import get

_CONTROL_PLANE_ONLY = (
    "KubeAPIServerConfig",
    "KubeAdmissionControlConfig",
    "KubeAggregatorCAConfig",
    "KubeAuditPolicyConfig",
    "KubeAuthenticationConfig",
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


def check_whole(configuration: Configuration, mode: str, problems: Problems) -> None:
    """Check what no document can tell alone."""
    _check_dns(configuration, mode, problems)
    _check_discovery(configuration, problems)
    _check_containers(configuration, problems)
    _check_kubernetes(configuration, problems)
    if configuration.complete and configuration.machine_type == "controlplane":
        _check_control_plane(configuration, problems)
        return
    for document in configuration.documents:
        if document.kind in _CONTROL_PLANE_ONLY:
            problems.of(document.title).error("", "it is for control planes only")


def _check_dns(configuration: Configuration, mode: str, problems: Problems) -> None:
    resolver = next((each.values for each in configuration.of_kind("ResolverConfig")), {})
    dns = configuration.find("machine", "features", "hostDNS") or {}
    if mode == "container" and not (dns.get("enabled") and dns.get("forwardKubeDNSToHost")):
        problems.of("ResolverConfig").error("hostDNS", "needs enabled and forwardKubeDNSToHost in a container")
    if any("protocol" in server for server in resolver.get("nameservers", ())) and not dns.get("enabled"):
        problems.of("ResolverConfig").error("hostDNS.enabled", "is needed for nameservers with a protocol")


def _check_discovery(configuration: Configuration, problems: Problems) -> None:
    services = configuration.of_kind("DiscoveryServiceConfig")
    if services and not (configuration.find("cluster", "id") and configuration.find("cluster", "secret")):
        problems.of(services[0].title).error("", "it needs a DiscoveryIdentityConfig")
    documents = [(each.values, each.title, ()) for each in configuration.of_kind("KubeSpanConfig")]
    field = ("machine", "network", "kubespan")
    kubespan, title, path = (*documents, (configuration.find(*field) or {}, "", field))[0]
    discovery = configuration.find("cluster", "discovery") or {}
    found = discovery.get("enabled") and not get(discovery, "registries", "service", "disabled")
    if kubespan.get("enabled") and not found:
        about = replace(problems, document=title)
        about.error("", "KubeSpan needs a DiscoveryServiceConfig", *path, "enabled")


def _check_containers(configuration: Configuration, problems: Problems) -> None:
    containers = configuration.of_kind("ContainerConfig")
    needed = {each.name: get(each.values, "dependsOn", "containers") or [] for each in containers}
    for container in containers:
        for name in needed[container.name]:
            if name not in needed:
                problems.of(container.title).error("dependsOn.containers:", "is no container", value=name)
    try:
        TopologicalSorter(needed).prepare()
    except CycleError as error:
        circle = " -> ".join(reversed(error.args[1]))
        message = f"containers wait for one another: {circle}"
        problems.of(f"ContainerConfig/{error.args[1][0]}").error("", message, "dependsOn", "containers")


def _has_kubernetes(configuration: Configuration) -> bool:
    fields = (configuration.find("cluster", key) for key in ("ca", "acceptedCAs"))
    return bool(configuration.of_kind("KubeAPIServerCAConfig")) or any(each is not None for each in fields)


def _check_kubernetes(configuration: Configuration, problems: Problems) -> None:
    if _has_kubernetes(configuration) and not configuration.endpoint:
        problems.error("", "a KubeClusterConfig is needed, with the cluster's name and endpoint", "cluster")


def _check_control_plane(configuration: Configuration, problems: Problems) -> None:
    keys = [configuration.find("cluster", f"{kind}EncryptionSecret") for kind in ("secretbox", "aescbc")]
    encrypts = any(keys) or configuration.of_kind("KubeEtcdEncryptionConfig")
    if _has_kubernetes(configuration) and not encrypts:
        problems.error("cluster.secretboxEncryptionSecret", "is needed from Talos 1.14 on, to encrypt Secrets at rest")
    for node in configuration.of_kind("KubeNodeConfig"):
        if _LABEL not in node.values.get("labels", {}) and not node.values.get("skipNodeRegistration"):
            problems.of(node.title).warn("labels", f"should have {_LABEL} on a control plane")
