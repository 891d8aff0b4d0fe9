"""etcd: whether a Talos control plane can join the members that run."""

import re
from collections.abc import Iterator

from talos_stacks.compatibility import ETCD, etcd_refusal
from talos_stacks.findings import Finding, Place
from talos_stacks.migration.kubeadm import control_plane
from talos_stacks.migration.kubeadm.api_server import etcd_servers
from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster
from talos_stacks.migration.kubeadm.preflight.report import INPUT, Problem, Severity, stops, unknown
from talos_stacks.migration.kubeadm.static_pods import StaticPod
from talos_stacks.versions import Contract, Version

_TAG = re.compile(r":v?([0-9]+)\.([0-9]+)\.([0-9]+)(?:[-@]|$)")
_PORT = "2379"
_LAST_WITH_V2 = Contract(3, 5)
_SOUND_TALOS = Version(1, 10, 9)
_UPGRADE = (
    "bring one member after the other to the newest release of its minor version, by its image in"
    " /etc/kubernetes/manifests/etcd.yaml and etcd.local.imageTag"
)
_MANIFESTS = "hand in /etc/kubernetes/manifests of each control plane, or --kubeconfig"
_CLEAN = "No custom content found"
_CUSTOM = "custom content"


def stacked(cluster: Cluster) -> Iterator[Problem]:
    """Find members anywhere but beside the API servers, at their addresses: Talos looks for them nowhere else."""
    out = Transcript({})
    control_plane.external_etcd(cluster, out)
    for argument in cluster.arguments("apiServer").get("etcd-servers", ()):
        etcd_servers(argument, out)
    yield from (Problem(Severity.STOP, Finding(each.place, each.message, each.cure)) for each in out.refused)
    wanted = {f"https://{pod.address.rpartition(':')[0]}:{_PORT}" for pod in cluster.pods if pod.address}
    for pod in _members(cluster):
        advertised = ",".join(pod.arguments.get("advertise-client-urls", ()))
        if wanted and advertised and not wanted & set(advertised.split(",")):
            message = f"{advertised} is at no API server's address, where Talos looks for members, at port {_PORT}"
            yield stops(pod.place("--advertise-client-urls"), message, "let etcd listen there and advertise that")


def versions(cluster: Cluster) -> Iterator[Problem]:
    """Find members that Talos's cannot join, by the versions of both."""
    talos = cluster.plan.talos
    joining = ETCD.get(talos.contract)
    if joining is None:
        yield unknown(
            cluster.configuration.place(), f"which etcd Talos {talos} has is not known", "name another --talos"
        )
        return
    if talos.contract == _SOUND_TALOS.contract and talos < _SOUND_TALOS:
        message = f"Talos {talos} has an etcd that can lose the promotion of a learner"
        yield stops(INPUT, message, f"take {_SOUND_TALOS} at least")
    if not cluster.configuration.external_etcd and len(_members(cluster)) < max(1, len(cluster.control_planes)):
        yield unknown(INPUT, "which etcd runs on every control plane was not handed in", _MANIFESTS)
    for place, image in _images(cluster):
        running = _version(image)
        if running is None:
            cure = "say it with a tag in the manifest, or waive this when you have seen it in `etcdctl endpoint status`"
            yield unknown(place, "the image does not say which version of etcd runs", cure)
        elif why := etcd_refusal(running, joining):
            cure = _UPGRADE if joining >= running.contract and joining.minor <= running.minor + 1 else _other(running)
            yield stops(place, f"etcd {joining} of Talos {talos} {why}", cure)


def _other(running: Version) -> str:
    minors = (running.contract, Contract(running.major, running.minor + 1))
    fitting = [str(talos) for talos, etcd in ETCD.items() if etcd in minors]
    return f"move to Talos {' or '.join(fitting)} first" if fitting else "upgrade Kubernetes with kubeadm first"


def v2_data(cluster: Cluster) -> Iterator[Problem]:
    """Find data of etcd's second API, with which no member of 3.6 starts."""
    joining = ETCD.get(cluster.plan.talos.contract)
    if joining is None or joining <= _LAST_WITH_V2:
        return
    found = {_version(pod.image) for pod in _members(cluster)}
    if found and all(each and each.contract > _LAST_WITH_V2 for each in found):
        return
    for pod in _members(cluster):
        on = [
            *pod.arguments.get("enable-v2", ()),
            *(each.value for each in pod.variables if each.name == "ETCD_ENABLE_V2"),
        ]
        if "true" in on:
            yield stops(
                pod.place("--enable-v2"),
                "etcd's second API is on, which 3.6 has not",
                "move its users off, then turn it off",
            )
    yield from _said_of_v2(cluster)


def _said_of_v2(cluster: Cluster) -> Iterator[Problem]:
    silent = []
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        said = str(evidence.value.get("v2store", "")) if evidence else ""
        if evidence and _CLEAN not in said and _CUSTOM in said:
            cure = "remove it as etcd's guide for the upgrade to 3.6 says"
            yield stops(
                evidence.place("v2store"),
                "etcd has data of its second API, with which 3.6 does not start",
                cure,
                machine.name,
            )
        elif _CLEAN not in said:
            silent.append(str(machine))
    if silent or not cluster.control_planes:
        message = f"whether etcd has data of its second API is not known of {', '.join(silent) or 'any control plane'}"
        yield unknown(INPUT, message, "hand in evidence from there (--help says how)")


def _members(cluster: Cluster) -> list[StaticPod]:
    return [pod for pod in cluster.pods if pod.section == "etcd"]


def _images(cluster: Cluster) -> list[tuple[Place, str]]:
    """Return those of the members; without any, the tag that the configuration gives them."""
    given, path = cluster.configuration, ("etcd", "local", "imageTag")
    configured = [(given.place(*path), f":{given.value(*path)}")] if given.has(*path) else []
    return [(pod.place("image"), pod.image) for pod in _members(cluster)] or configured


def _version(image: str) -> Version | None:
    found = _TAG.search(image)
    return Version(*map(int, found.groups())) if found else None
