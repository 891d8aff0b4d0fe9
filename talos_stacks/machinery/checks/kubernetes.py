"""Validate the Kubernetes documents that replace parts of ``machine`` and ``cluster`` in Talos 1.14."""

from collections.abc import Callable
from ipaddress import ip_network

from talos_stacks.machinery.checks import names
from talos_stacks.machinery.checks.cluster import check_resources
from talos_stacks.machinery.checks.machine import check_kubelet_fields, check_node_subnets
from talos_stacks.machinery.checks.problems import Problems, Values, needs
from talos_stacks.machinery.generate import host_problem
from talos_stacks.machinery.urls import go_url
from talos_stacks.machinery.values import get

# Subnet limits in bits: minimum host bits, maximum host bits for services, and maximum node bits for pods.
_MIN_HOST_BITS = 4
_MAX_SERVICE_BITS = 20
_MAX_NODE_BITS = 16
_MAX_PORT = 65535
_AUTHENTICATION = ("anonymous-auth", "oidc-", "authentication-config")
_AUTHORIZATION = ("authorization-config", "authorization-mode", "authorization-webhook-")


def _check_name(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    if not names.is_subdomain(name):
        problems.error("name", "must be a DNS subdomain name: lowercase letters, digits, - and .", value=name)


def external_manifest(values: Values, problems: Problems) -> None:
    """Check a KubeExternalManifestConfig."""
    _check_name(values, problems)
    if go_url(values.get("url", "")).scheme not in ("http", "https"):
        problems.error("url", "must be an http or https URL")


def static_pod(values: Values, problems: Problems) -> None:
    """Check a KubeStaticPodConfig."""
    _check_name(values, problems)
    needs("pod")(values, problems)


def component(values: Values, problems: Problems) -> None:
    """Check the image and resources of a control plane component, unless it is disabled."""
    if values.get("enabled") is not False:
        needs("image")(values, problems)
        check_resources("resources", values.get("resources"), problems)


def api_server(values: Values, problems: Problems) -> None:
    """Check a KubeAPIServerConfig."""
    component(values, problems)
    for argument in sorted(values.get("extraArgs", {})):
        for prefixes, kind in ((_AUTHENTICATION, "KubeAuthenticationConfig"), (_AUTHORIZATION, "KubeAuthorizerConfig")):
            if argument.startswith(prefixes):
                problems.error("extraArgs:", f"{argument} must be configured in a {kind} document")


def proxy(values: Values, problems: Problems) -> None:
    """Check a KubeProxyConfig."""
    component(values, problems)
    if values.get("enabled") is False:
        return
    mode = values.get("mode", "nftables")
    if mode in ("iptables", "ipvs"):
        problems.warn("mode", "should be nftables", value=mode)
    elif mode != "nftables":
        problems.error("mode", "must be one of nftables, iptables, ipvs", value=mode)
    if values.get("extraArgs"):
        problems.warn("extraArgs", "may have no effect; use config")


def flannel(values: Values, problems: Problems) -> None:
    """Check a KubeFlannelCNIConfig."""
    needs("backendType")(values, problems)
    check_resources("resources", values.get("resources"), problems)


def kubelet(values: Values, problems: Problems) -> None:
    """Check a KubeletConfig."""
    needs("image")(values, problems)
    check_kubelet_fields("config", values.get("config"), problems)


def kube_prism(values: Values, problems: Problems) -> None:
    """Check a KubePrismConfig."""
    if not 1 <= values.get("port", 0) <= _MAX_PORT:
        problems.error("port", f"must be from 1 to {_MAX_PORT}")


def node(values: Values, problems: Problems) -> None:
    """Check a KubeNodeConfig."""
    check_node_subnets("nodeIP.validSubnets", get(values, "nodeIP", "validSubnets"), problems)
    names.check_labels("labels", values.get("labels", {}), problems)
    names.check_annotations("annotations", values.get("annotations", {}), problems)
    names.check_taints("taints", values.get("taints", {}), problems)


def network(values: Values, problems: Problems) -> None:
    """Check a KubeNetworkConfig."""
    masks = {4: values.get("nodeCIDRMaskSizeIPv4", 24), 6: values.get("nodeCIDRMaskSizeIPv6", 64)}
    for version, maximum in ((4, 32), (6, 128)):
        if not 1 <= masks[version] <= maximum:
            problems.error(f"nodeCIDRMaskSizeIPv{version}", f"must be from 1 to {maximum}")
    for key, node_masks in (("podSubnets", masks), ("serviceSubnets", {})):
        subnets = values.get(key, [])
        if len({":" in subnet for subnet in subnets}) != len(subnets) or not subnets:
            problems.error(key, "must have one subnet, or one IPv4 and one IPv6 subnet")
        for subnet in subnets:
            if problem := _subnet_problem(subnet, node_masks):
                problems.error(f"{key}:", problem, value=subnet)
    if len(values.get("podSubnets", ())) != len(values.get("serviceSubnets", ())):
        problems.error("serviceSubnets", "must have as many entries as podSubnets")


def _subnet_problem(text: str, masks: dict[int, int]) -> str:
    """Return the problem with a service or pod subnet, or "". ``masks`` has the per-node mask sizes for pods."""
    try:
        subnet = ip_network(text)
    except ValueError:
        return "is not a valid subnet"
    bits, mask = subnet.max_prefixlen - subnet.prefixlen, masks.get(subnet.version)
    if bits < _MIN_HOST_BITS:
        return f"is too small: /{subnet.max_prefixlen - _MIN_HOST_BITS} is the smallest"
    if mask is None:
        min_length = subnet.max_prefixlen - _MAX_SERVICE_BITS
        return f"is too large: /{min_length} is the largest" if bits > _MAX_SERVICE_BITS else ""
    if 1 <= mask <= subnet.max_prefixlen and not 0 <= mask - subnet.prefixlen <= _MAX_NODE_BITS:
        return f"must be from /{max(mask - _MAX_NODE_BITS, 0)} to /{mask}, because each node gets a /{mask}"
    return ""


def cluster(values: Values, problems: Problems) -> None:
    """Check a KubeClusterConfig."""
    needs("clusterName")(values, problems)
    if problem := host_problem(values.get("endpoint", "")):
        problems.error("endpoint", f"is invalid: {problem}")


def discovery_service(values: Values, problems: Problems) -> None:
    """Check a DiscoveryServiceConfig."""
    needs("name")(values, problems)
    url = go_url(values.get("endpoint", ""))
    if url.scheme not in ("http", "https", "grpc") or not url.hostname:
        problems.error("endpoint", "must be an http, https or grpc URL with a host")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "DiscoveryServiceConfig": discovery_service,
    "KubeAPIServerConfig": api_server,
    "KubeAdmissionControlConfig": needs("name"),
    "KubeClusterConfig": cluster,
    "KubeControllerManagerConfig": component,
    "KubeEtcdEncryptionConfig": needs("config"),
    "KubeExternalManifestConfig": external_manifest,
    "KubeFlannelCNIConfig": flannel,
    "KubeInlineManifestConfig": _check_name,
    "KubeNetworkConfig": network,
    "KubeNodeConfig": node,
    "KubePrismConfig": kube_prism,
    "KubeProxyConfig": proxy,
    "KubeSchedulerConfig": component,
    "KubeStaticPodConfig": static_pod,
    "KubeletConfig": kubelet,
}
