"""Checks of the documents that Talos 1.14 has for Kubernetes in the place of `machine` and `cluster`."""

from collections.abc import Callable
from ipaddress import ip_network

from talos_stacks.machinery.checks import names
from talos_stacks.machinery.checks.cluster import check_resources
from talos_stacks.machinery.checks.machine import check_kubelet_fields, check_node_subnets
from talos_stacks.machinery.checks.problems import Problems, Values, needs
from talos_stacks.machinery.generate import host_problem
from talos_stacks.machinery.urls import go_url
from talos_stacks.machinery.values import get

# Bits of the addresses that a subnet has room for: the fewest, the most of services, and the most nodes of pods.
_LEAST_BITS = 4
_SERVICE_BITS = 20
_NODE_BITS = 16
_PORTS = 65535
_AUTHENTICATION = ("anonymous-auth", "oidc-", "authentication-config")
_AUTHORIZATION = ("authorization-config", "authorization-mode", "authorization-webhook-")


def _named(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    if not names.is_subdomain(name):
        problems.error("name", "must be a name of lower-case letters, digits, - and .", value=name)


def external_manifest(values: Values, problems: Problems) -> None:
    """Check a KubeExternalManifestConfig."""
    _named(values, problems)
    if go_url(values.get("url", "")).scheme not in ("http", "https"):
        problems.error("url", "must be an http or https URL")


def static_pod(values: Values, problems: Problems) -> None:
    """Check a KubeStaticPodConfig."""
    _named(values, problems)
    needs("pod")(values, problems)


def component(values: Values, problems: Problems) -> None:
    """Check what runs as a pod: only an image and the usual resources, and nothing of one that is off."""
    if values.get("enabled") is not False:
        needs("image")(values, problems)
        check_resources("resources", values.get("resources"), problems)


def api_server(values: Values, problems: Problems) -> None:
    """Check a KubeAPIServerConfig."""
    component(values, problems)
    for argument in sorted(values.get("extraArgs", {})):
        for starts, kind in ((_AUTHENTICATION, "KubeAuthenticationConfig"), (_AUTHORIZATION, "KubeAuthorizerConfig")):
            if argument.startswith(starts):
                problems.error("extraArgs:", f"{argument} is for a {kind} document to say")


def proxy(values: Values, problems: Problems) -> None:
    """Check a KubeProxyConfig."""
    component(values, problems)
    if values.get("enabled") is False:
        return
    mode = values.get("mode", "nftables")
    if mode in ("iptables", "ipvs"):
        problems.warn("mode", "should be nftables", value=mode)
    elif mode != "nftables":
        problems.error("mode", "is none of nftables, iptables, ipvs", value=mode)
    if values.get("extraArgs"):
        problems.warn("extraArgs", "may do nothing: use config")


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
    if not 1 <= values.get("port", 0) <= _PORTS:
        problems.error("port", f"must be from 1 to {_PORTS}")


def node(values: Values, problems: Problems) -> None:
    """Check a KubeNodeConfig."""
    check_node_subnets("nodeIP.validSubnets", get(values, "nodeIP", "validSubnets"), problems)
    names.check_labels("labels", values.get("labels", {}), problems)
    names.check_annotations("annotations", values.get("annotations", {}), problems)
    names.check_taints("taints", values.get("taints", {}), problems)


def network(values: Values, problems: Problems) -> None:
    """Check a KubeNetworkConfig."""
    masks = {4: values.get("nodeCIDRMaskSizeIPv4", 24), 6: values.get("nodeCIDRMaskSizeIPv6", 64)}
    for version, most in ((4, 32), (6, 128)):
        if not 1 <= masks[version] <= most:
            problems.error(f"nodeCIDRMaskSizeIPv{version}", f"must be from 1 to {most}")
    for key, nodes in (("podSubnets", masks), ("serviceSubnets", {})):
        subnets = values.get(key, [])
        if len({":" in subnet for subnet in subnets}) != len(subnets) or not subnets:
            problems.error(key, "must be one subnet, or one of IPv4 and one of IPv6")
        for subnet in subnets:
            if problem := _subnet_problem(subnet, nodes):
                problems.error(f"{key}:", problem, value=subnet)
    if len(values.get("podSubnets", ())) != len(values.get("serviceSubnets", ())):
        problems.error("serviceSubnets", "must be as many as podSubnets")


def _subnet_problem(text: str, masks: dict[int, int]) -> str:
    """Return what is wrong with a subnet of services, or of pods where each node gets a part with a mask."""
    try:
        subnet = ip_network(text)
    except ValueError:
        return "is no subnet"
    bits, mask = subnet.max_prefixlen - subnet.prefixlen, masks.get(subnet.version)
    if bits < _LEAST_BITS:
        return f"is too small: /{subnet.max_prefixlen - _LEAST_BITS} is the smallest"
    if mask is None:
        least = subnet.max_prefixlen - _SERVICE_BITS
        return f"is too large: /{least} is the largest" if bits > _SERVICE_BITS else ""
    if 1 <= mask <= subnet.max_prefixlen and not 0 <= mask - subnet.prefixlen <= _NODE_BITS:
        return f"must be from /{max(mask - _NODE_BITS, 0)} to /{mask}, of which each node gets a /{mask}"
    return ""


def cluster(values: Values, problems: Problems) -> None:
    """Check a KubeClusterConfig."""
    needs("clusterName")(values, problems)
    if problem := host_problem(values.get("endpoint", "")):
        problems.error("endpoint", f"is wrong: {problem}")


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
    "KubeInlineManifestConfig": _named,
    "KubeNetworkConfig": network,
    "KubeNodeConfig": node,
    "KubePrismConfig": kube_prism,
    "KubeProxyConfig": proxy,
    "KubeSchedulerConfig": component,
    "KubeStaticPodConfig": static_pod,
    "KubeletConfig": kubelet,
}
