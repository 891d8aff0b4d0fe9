"""Check that Talos supports the control plane's settings, and that the stack file matches them."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_network

from talos_stacks.findings import Finding, written
from talos_stacks.migration.kubeadm.api_server import api_server
from talos_stacks.migration.kubeadm.cluster import api_servers, endpoint
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.control_plane import control_plane
from talos_stacks.migration.kubeadm.conversion_report import CONTROL_PLANES, Transcript
from talos_stacks.migration.kubeadm.preflight import etcd
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster
from talos_stacks.migration.kubeadm.preflight.report import Problem, Severity, stops
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.versions import read_version


class _WithoutFiles(Existing):
    """Skips the files that flags refer to. Only `transcribe` checks them: one holds keys, and none is in the API."""

    def document(self, kind: str, argument: Argument, name: str, out: Transcript) -> None:
        return None


def transcript(cluster: Cluster) -> Transcript:
    """Convert the control plane's settings from the ClusterConfiguration and the provided static pods."""
    existing, out = _WithoutFiles([*cluster.all("ClusterConfiguration"), *cluster.all("Pod")]), Transcript({})
    out.stack["versions"] = {"talos": str(cluster.plan.talos)}
    endpoint(existing, out)
    api_server(existing, cluster.plan.talos, out)
    control_plane(existing, out)
    return out


def carried(cluster: Cluster) -> Iterator[Problem]:
    """Find unsupported settings. Each is waived by the name that `transcribe` uses for it."""
    etcd_locations = [problem.finding.place for problem in etcd.stacked(cluster)]
    for finding in transcript(cluster).refused:
        if finding.place not in etcd_locations:
            about = finding.check or written(finding.place.path)
            cure = f"{finding.cure} (object: {about})" if finding.check else finding.cure
            yield Problem(Severity.STOP, Finding(finding.place, finding.message, cure, value=finding.value), about)


def version(cluster: Cluster) -> Iterator[Problem]:
    """Find a minor version that differs from the stack's. Both would share one etcd without a proper upgrade."""
    config, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    desired = topology.versions.kubernetes
    by_tag = {tag: pod.place("image") for tag, pod in api_servers(cluster).items()}
    for text, location in (by_tag or {config.kubernetes_version: config.place("kubernetesVersion")}).items():
        if (actual := read_version(text)) and actual.contract != desired.contract:
            message = f"the cluster runs {actual}, but the Talos nodes would get {desired}"
            cure = "set versions.kubernetes to the running version, and upgrade after the migration"
            yield stops(location, message, cure, str(actual))


def networks(cluster: Cluster) -> Iterator[Problem]:
    """Find networks, a DNS domain or an endpoint that differ from the stack's, which would split the cluster."""
    config, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    network, stack_url = topology.network, replace(topology.endpoint, given="").url
    url = transcript(cluster).stack.get("endpoint", stack_url)
    for path, actual, key, desired in (
        (("networking", "podSubnet"), config.pod_subnet, "network.podSubnets", network.pod_subnets),
        (("networking", "serviceSubnet"), config.service_subnet, "network.serviceSubnets", network.service_subnets),
        (("networking", "dnsDomain"), config.dns_domain, "network.dnsDomain", (network.dns_domain,)),
        (("controlPlaneEndpoint",), url, "endpoint", (stack_url,)),
    ):
        if [*map(_canonical, actual.split(","))] != [*map(str, desired)]:
            current = f"the cluster uses {actual}" if actual else "is missing"
            message = f"{current}, but the Talos nodes would get {','.join(map(str, desired))}"
            cure = f"set this and {key} to the value that the cluster uses, or waive this (object: {path[-1]})"
            yield stops(config.place(*path), message, cure, path[-1])


def arguments(cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Yield the component and name of each flag that the Talos control plane nodes also need."""
    for section, values in transcript(cluster).patches[CONTROL_PLANES]["cluster"].items():
        yield from ((section, name) for name in values.get("extraArgs", ()))
    if "oidc-issuer-url" in cluster.arguments("apiServer"):
        yield "apiServer", "oidc-issuer-url"


def _canonical(text: str) -> str:
    with suppress(ValueError):
        return str(ip_network(text.strip(), strict=False))
    return text.lower()
