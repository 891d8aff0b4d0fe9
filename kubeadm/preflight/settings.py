"""The ClusterConfiguration: whether Talos can do what it says, and whether the stack says the same."""

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_network

from findings import Finding
from kubeadm.api_server import api_server
from kubeadm.cluster import endpoint
from kubeadm.configuration import Argument
from kubeadm.control_plane import control_plane
from kubeadm.existing import Existing
from kubeadm.preflight import etcd
from kubeadm.preflight.cluster import Cluster
from kubeadm.preflight.report import Problem, Severity, stops
from kubeadm.transcript import Transcript


class _WithoutFiles(Existing):
    """The files that arguments name are `transcribe`'s to judge: one has keys, and the API has none of them."""

    def document(self, kind: str, argument: Argument, name: str, out: Transcript) -> None:
        return None


def transcript(cluster: Cluster) -> Transcript:
    """Return what becomes of the control plane, by the ClusterConfiguration alone."""
    existing, out = _WithoutFiles(cluster.all("ClusterConfiguration")), Transcript({})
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
            cure = f"{each.cure} (object: {each.check})" if each.check else each.cure
            yield Problem(Severity.STOP, Finding(each.place, each.message, cure, value=each.value), each.check)


def networks(cluster: Cluster) -> Iterator[Problem]:
    """Find networks that the stack has others of: Services and pods of one cluster would get addresses of two."""
    given, network = cluster.configuration, cluster.plan.network
    if network is None:
        return
    for field, runs, key, wanted in (
        ("podSubnet", given.pod_subnet, "podSubnets", network.pod_subnets),
        ("serviceSubnet", given.service_subnet, "serviceSubnets", network.service_subnets),
        ("dnsDomain", given.dns_domain, "dnsDomain", (network.dns_domain,)),
    ):
        if runs and [*map(_canonical, runs.split(","))] != [*map(str, wanted)]:
            message = f"{runs} is what runs, and the nodes would get {','.join(map(str, wanted))}"
            yield stops(given.place("networking", field), message, f"write it as network.{key}", field)


def _canonical(text: str) -> str:
    with suppress(ValueError):
        return str(ip_network(text.strip(), strict=False))
    return text
