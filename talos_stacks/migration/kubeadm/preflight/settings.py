"""Check that Talos supports the control plane's settings, and that the stack file matches them."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_network

from talos_stacks.findings import Finding, format_path
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.migration.kubeadm.cluster import api_servers_by_tag, convert_endpoint, endpoint_url
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.control_plane import convert_api_server, convert_control_plane
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, ConversionBuilder
from talos_stacks.migration.kubeadm.objects import normalize_subnet, parse_version
from talos_stacks.migration.kubeadm.preflight import etcd
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster
from talos_stacks.migration.kubeadm.preflight.report import blocker
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster


class _WithoutFiles(SourceCluster):
    """Skips the files that flags refer to. Only `transcribe` checks them: one holds keys, and none is in the API."""

    def document(self, kind: str, argument: Argument, name: str, out: ConversionBuilder) -> None:
        return None


def convert_settings(cluster: PreflightCluster) -> ConversionBuilder:
    """Convert the control plane's settings for the Talos version that the preflight checks."""
    return convert_running_settings(cluster, cluster.plan.talos)


def convert_running_settings(cluster: SourceCluster, talos: Version) -> ConversionBuilder:
    """Convert the control plane's settings from the ClusterConfiguration and the provided static pods."""
    existing = _WithoutFiles([*cluster.all("ClusterConfiguration"), *cluster.all("Pod"), *cluster.all("Node")])
    out = ConversionBuilder({})
    out.stack["versions"] = {"talos": str(talos)}
    convert_endpoint(existing, out)
    convert_api_server(existing, talos, out)
    convert_control_plane(existing, out)
    return out


def check_supported(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find unsupported settings. Each is waived by the name that `transcribe` uses for it."""
    etcd_locations = [finding.location for finding in etcd.check_stacked(cluster)]
    for finding in convert_settings(cluster).unsupported:
        if finding.check == "controlPlaneEndpoint" and _replaces_endpoint(cluster):
            continue
        if finding.location not in etcd_locations:
            about = finding.check or format_path(finding.location.path)
            hint = f"{finding.hint} (object: {about})" if finding.check else finding.hint
            yield Finding(finding.location, finding.message, hint, value=finding.value, subject=about)


def check_version(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find a minor version that differs from the stack's. Both would share one etcd without a proper upgrade."""
    config, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    desired = topology.versions.kubernetes
    by_tag = {tag: pod.location("image") for tag, pod in api_servers_by_tag(cluster).items()}
    for text, location in (by_tag or {config.kubernetes_version: config.location("kubernetesVersion")}).items():
        if (actual := parse_version(text)) and actual.contract != desired.contract:
            message = f"the cluster runs {actual}, but the Talos nodes would get {desired}"
            hint = "set versions.kubernetes to the running version, and upgrade after the migration"
            yield blocker(location, message, hint, str(actual))


def check_networks(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find networks, a DNS domain or an endpoint that differ from the stack's, which would split the cluster."""
    config, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    network, stack_url = topology.network, replace(topology.endpoint, given="").url
    url = convert_settings(cluster).stack.get("endpoint", stack_url)
    if _replaces_endpoint(cluster):
        url = endpoint_url(cluster)  # even if it is unsupported, so that the waiver matches a finding
    for path, actual, key, desired in (
        (("networking", "podSubnet"), config.pod_subnet, "network.podSubnets", network.pod_subnets),
        (("networking", "serviceSubnet"), config.service_subnet, "network.serviceSubnets", network.service_subnets),
        (("networking", "dnsDomain"), config.dns_domain, "network.dnsDomain", (network.dns_domain,)),
        (("controlPlaneEndpoint",), url, "endpoint", (stack_url,)),
    ):
        if [*map(_canonical, actual.split(","))] != [*map(str, desired)]:
            current = f"the cluster uses {actual}" if actual else "is missing"
            message = f"{current}, but the Talos nodes would get {','.join(map(str, desired))}"
            hint = f"set this and {key} to the value that the cluster uses, or waive this (object: {path[-1]})"
            yield blocker(config.location(*path), message, hint, path[-1])


def required_arguments(cluster: PreflightCluster) -> Iterator[tuple[str, str]]:
    """Yield the component and name of each flag that the Talos control plane nodes also need."""
    for section, values in convert_settings(cluster).patches[CONTROL_PLANES]["cluster"].items():
        yield from ((section, name) for name in values.get("extraArgs", ()))
    if "oidc-issuer-url" in cluster.arguments("apiServer"):
        yield "apiServer", "oidc-issuer-url"


def _replaces_endpoint(cluster: PreflightCluster) -> bool:
    """Return whether the stack has another endpoint than the cluster, and waives that difference."""
    topology = cluster.plan.topology
    if topology is None or topology.kubeadm is None or not cluster.configuration.endpoint:
        return False
    is_waived = any(name in topology.kubeadm.waived for name in ("networks", "networks@controlPlaneEndpoint"))
    return is_waived and _canonical(endpoint_url(cluster)) != replace(topology.endpoint, given="").url


def _canonical(text: str) -> str:
    with suppress(ValueError):
        return str(ip_network(normalize_subnet(text)))
    return text.lower()
