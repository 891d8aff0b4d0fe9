"""How the control plane is set up: whether Talos can do that, and whether the stack says the same."""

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
    """The files that arguments name are `transcribe`'s to judge: one has keys, and the API has none of them."""

    def document(self, kind: str, argument: Argument, name: str, out: Transcript) -> None:
        return None


def transcript(cluster: Cluster) -> Transcript:
    """Return what becomes of the control plane, by the ClusterConfiguration and the static pods that are known."""
    existing, out = _WithoutFiles([*cluster.all("ClusterConfiguration"), *cluster.all("Pod")]), Transcript({})
    out.stack["versions"] = {"talos": str(cluster.plan.talos)}
    endpoint(existing, out)
    api_server(existing, cluster.plan.talos, out)
    control_plane(existing, out)
    return out


def carried(cluster: Cluster) -> Iterator[Problem]:
    """Find what cannot be carried over. Each is waived under the name that `transcribe` has for it."""
    of_etcd = [each.finding.place for each in etcd.stacked(cluster)]
    for each in transcript(cluster).refused:
        if each.place not in of_etcd:
            about = each.check or written(each.place.path)
            cure = f"{each.cure} (object: {about})" if each.check else each.cure
            yield Problem(Severity.STOP, Finding(each.place, each.message, cure, value=each.value), about)


def version(cluster: Cluster) -> Iterator[Problem]:
    """Find another minor version than the stack's: API servers of both would share one etcd, without an upgrade."""
    given, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    wanted = topology.versions.kubernetes
    named = {tag: pod.place("image") for tag, pod in api_servers(cluster).items()}
    for text, place in (named or {given.kubernetes_version: given.place("kubernetesVersion")}).items():
        if (runs := read_version(text)) and runs.contract != wanted.contract:
            message = f"{runs} is what runs, and the nodes would get {wanted}"
            yield stops(place, message, "write it as versions.kubernetes, and upgrade after the move", str(runs))


def networks(cluster: Cluster) -> Iterator[Problem]:
    """Find what the stack has otherwise: Services and pods of one cluster would get addresses of two."""
    given, topology = cluster.configuration, cluster.plan.topology
    if topology is None:
        return
    network, own = topology.network, replace(topology.endpoint, given="").url
    url = transcript(cluster).stack.get("endpoint", own)
    for path, runs, key, wanted in (
        (("networking", "podSubnet"), given.pod_subnet, "network.podSubnets", network.pod_subnets),
        (("networking", "serviceSubnet"), given.service_subnet, "network.serviceSubnets", network.service_subnets),
        (("networking", "dnsDomain"), given.dns_domain, "network.dnsDomain", (network.dns_domain,)),
        (("controlPlaneEndpoint",), url, "endpoint", (own,)),
    ):
        if [*map(_canonical, runs.split(","))] != [*map(str, wanted)]:
            seen = f"{runs} is what runs" if runs else "is missing"
            message = f"{seen}, and the nodes would get {','.join(map(str, wanted))}"
            cure = f"write what the cluster uses here and as {key}, or waive this (object: {path[-1]})"
            yield stops(given.place(*path), message, cure, path[-1])


def arguments(cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Yield component and name of each argument that Talos's control planes need as well."""
    for section, values in transcript(cluster).patches[CONTROL_PLANES]["cluster"].items():
        yield from ((section, name) for name in values.get("extraArgs", ()))
    if "oidc-issuer-url" in cluster.arguments("apiServer"):
        yield "apiServer", "oidc-issuer-url"


def _canonical(text: str) -> str:
    with suppress(ValueError):
        return str(ip_network(text.strip(), strict=False))
    return text.lower()
