"""Validate the Kubernetes and etcd documents that replace parts of ``machine`` and ``cluster`` from Talos 1.14."""

import re
from collections.abc import Callable
from ipaddress import ip_network

from talos_stacks.machinery.checks import problems as names
from talos_stacks.machinery.checks.cluster import check_resources
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.machine import check_kubelet_fields, check_node_subnets, check_roles
from talos_stacks.machinery.checks.problems import Problems, Values, require_fields
from talos_stacks.machinery.generate import host_problem
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.pem import blocks_problem, certificate_problem, key_problem
from talos_stacks.machinery.releases.talos_features import has_authentication_webhook_document
from talos_stacks.machinery.values import get

# Subnet limits in bits: minimum host bits, maximum host bits for services, and maximum node bits for pods.
_MIN_HOST_BITS = 4
_MAX_SERVICE_BITS = 20
_MAX_NODE_BITS = 16
_MAX_PORT = 65535
_MAX_HOSTNAME = 253
_AUTHENTICATION = ("anonymous-auth", "oidc-", "authentication-config")
TOKEN_WEBHOOK_FLAGS = "authentication-token-webhook-"  # noqa: S105 - the prefix of flag names
_AUTHORIZATION = ("authorization-config", "authorization-mode", "authorization-webhook-")


def _check_name(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    if not names.is_subdomain(name):
        problems.error("name", "must be a DNS subdomain name: lowercase letters, digits, - and .", value=name)


def check_external_manifest(values: Values, problems: Problems) -> None:
    _check_name(values, problems)
    if parse_go_url(values.get("url", "")).scheme not in ("http", "https"):
        problems.error("url", "must be an http or https URL")


def check_static_pod(values: Values, problems: Problems) -> None:
    _check_name(values, problems)
    require_fields("pod")(values, problems)


def check_component(values: Values, problems: Problems) -> None:
    """Check the image and resources of a control plane component, unless it is disabled."""
    if values.get("enabled") is not False:
        require_fields("image")(values, problems)
        check_resources("resources", values.get("resources"), problems)


def check_api_server(values: Values, problems: Problems) -> None:
    check_component(values, problems)
    replaced: dict[str, tuple[str, ...]] = {
        "KubeAuthenticationConfig": _AUTHENTICATION,
        "KubeAuthorizerConfig": _AUTHORIZATION,
    }
    if has_authentication_webhook_document(problems.release):
        replaced["KubeAuthenticationWebhookConfig"] = (TOKEN_WEBHOOK_FLAGS,)
    for argument in sorted(values.get("extraArgs", {})):
        for kind, prefixes in replaced.items():
            if argument.startswith(prefixes):
                problems.error("extraArgs:", f"{argument} must be configured in a {kind} document")


def check_proxy(values: Values, problems: Problems) -> None:
    check_component(values, problems)
    if values.get("enabled") is False:
        return
    mode = values.get("mode", "nftables")
    if mode in ("iptables", "ipvs"):
        problems.warn("mode", "should be nftables", value=mode)
    elif mode != "nftables":
        problems.error("mode", "must be one of nftables, iptables, ipvs", value=mode)
    if values.get("extraArgs"):
        problems.warn("extraArgs", "may have no effect; use config")


def check_flannel(values: Values, problems: Problems) -> None:
    require_fields("backendType")(values, problems)
    for argument in values.get("extraArgs", ()) if "healthzPort" in values else ():
        if argument.lstrip("-").partition("=")[0] in ("healthz-port", "healthz-ip"):
            problems.error("extraArgs:", "conflicts with healthzPort; remove one", value=argument)
    check_resources("resources", values.get("resources"), problems)


def check_kubelet(values: Values, problems: Problems) -> None:
    require_fields("image")(values, problems)
    check_kubelet_fields("config", values.get("config"), problems)


def check_credential_provider(values: Values, problems: Problems) -> None:
    files = values.get("configFiles", ())
    if files and "configuration" not in values:
        problems.error("configFiles", "requires configuration")
    names.check_unique(files, "configFiles", "name", problems)
    for index, file in enumerate(files):
        if not re.fullmatch(r"[^./\\][^/\\]*", file.get("name", "")):
            problems.error(f"configFiles[{index}].name", "must be a file name, without a folder or a leading dot")


def check_etcd_member(values: Values, problems: Problems) -> None:
    for key in ("advertisedSubnets", "listenSubnets"):
        check_node_subnets(key, values.get(key), problems)


def check_static_endpoints(values: Values, problems: Problems) -> None:
    if not values.get("addresses") and not values.get("hostnames"):
        problems.error("", "set addresses or hostnames")
    for address in values.get("addresses", ()):
        if address in ("", "0.0.0.0", "::"):  # noqa: S104 - rejected here
            problems.error("addresses:", "is not the address of a node", value=address)
    for name in values.get("hostnames", ()):
        is_plain = re.fullmatch("[^:/]+", name) and not names.has_blank(name) and not names.is_address(name)
        if not is_plain or names.size_of(name) > _MAX_HOSTNAME:
            problems.error("hostnames:", "must be a DNS name, without a scheme or a port", value=name)


def check_kube_prism(values: Values, problems: Problems) -> None:
    if not 1 <= values.get("port", 0) <= _MAX_PORT:
        problems.error("port", f"must be from 1 to {_MAX_PORT}")


def check_node(values: Values, problems: Problems) -> None:
    check_node_subnets("nodeIP.validSubnets", get(values, "nodeIP", "validSubnets"), problems)
    names.check_labels("labels", values.get("labels", {}), problems)
    names.check_annotations("annotations", values.get("annotations", {}), problems)
    names.check_taints("taints", values.get("taints", {}), problems)


def check_kube_network(values: Values, problems: Problems) -> None:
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


def check_kube_cluster(values: Values, problems: Problems) -> None:
    require_fields("clusterName")(values, problems)
    if problem := host_problem(values.get("endpoint", "")):
        problems.error("endpoint", f"is invalid: {problem}")


def check_discovery_service(values: Values, problems: Problems) -> None:
    require_fields("name")(values, problems)
    url = parse_go_url(values.get("endpoint", ""))
    if url.scheme not in ("http", "https", "grpc") or not url.hostname:
        problems.error("endpoint", "must be an http, https or grpc URL with a host")


def check_ca(values: Values, problems: Problems) -> None:
    """Check the issuing CA of a document, if it has one, and the accepted CAs."""
    if (pair := values.get("issuingCA")) is not None:
        if problem := certificate_problem(pair.get("cert", "")):
            problems.error("issuingCA.cert", problem)
        if problem := key_problem(pair.get("key", ""), typed=False):
            problems.error("issuingCA.key", problem)
    for index, text in enumerate(values.get("acceptedCAs", ())):
        if problem := blocks_problem(text, "CERTIFICATE"):
            problems.error(f"acceptedCAs[{index}]", problem)


def check_issuing_ca(values: Values, problems: Problems) -> None:
    check_ca(values, problems)
    if "issuingCA" not in values:
        problems.error("issuingCA", "is missing")


def check_service_account(values: Values, problems: Problems) -> None:
    if problem := key_problem(get(values, "issuer", "privateKey") or "", typed=False):
        problems.error("issuer.privateKey", problem)
    require_fields("issuer.issuerURL")(values, problems)


def check_api_access(values: Values, problems: Problems) -> None:
    if not values.get("allowedRoles"):
        problems.warn("allowedRoles", "is empty, so no access is granted")
    check_roles("allowedRoles", values.get("allowedRoles", ()), problems)


def check_discovery_identity(values: Values, problems: Problems) -> None:
    """Check a DiscoveryIdentityConfig. Its secret has the same format as a WireGuard key."""
    require_fields("clusterID")(values, problems)
    if not is_wireguard_key(values.get("clusterSecret", "")):
        problems.error("clusterSecret", "must be 32 bytes encoded in base64")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "DiscoveryIdentityConfig": check_discovery_identity,
    "DiscoveryServiceConfig": check_discovery_service,
    "EtcdCAConfig": check_issuing_ca,
    "EtcdMemberConfig": check_etcd_member,
    "KubeAPIServerCAConfig": check_ca,
    "KubeAPIServerConfig": check_api_server,
    "KubeAdmissionControlConfig": require_fields("name"),
    "KubeAggregatorCAConfig": check_issuing_ca,
    "KubeClusterConfig": check_kube_cluster,
    "KubeControllerManagerConfig": check_component,
    "KubeCredentialProviderConfig": check_credential_provider,
    "KubeEtcdEncryptionConfig": require_fields("config"),
    "KubeExternalManifestConfig": check_external_manifest,
    "KubeFlannelCNIConfig": check_flannel,
    "KubeInlineManifestConfig": _check_name,
    "KubeNetworkConfig": check_kube_network,
    "KubeNodeConfig": check_node,
    "KubePrismConfig": check_kube_prism,
    "KubeProxyConfig": check_proxy,
    "KubeSchedulerConfig": check_component,
    "KubeServiceAccountConfig": check_service_account,
    "KubeStaticPodConfig": check_static_pod,
    "KubeTalosAPIAccessConfig": check_api_access,
    "KubeletConfig": check_kubelet,
    "StaticEndpointsConfig": check_static_endpoints,
}
