"""Check that a Talos control plane node can join the running etcd cluster."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, Location, join_names
from talos_stacks.machinery.releases.compatibility import ETCD, etcd_join_error
from talos_stacks.machinery.releases.talos_features import SAFE_LEARNERS, can_lose_learner_promotion
from talos_stacks.machinery.releases.versions import Contract, Version, image_version
from talos_stacks.migration.kubeadm import control_plane
from talos_stacks.migration.kubeadm.control_plane import check_etcd_servers
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown
from talos_stacks.migration.kubeadm.static_pods import StaticPod

_PORT = "2379"
_LAST_WITH_V2 = Contract(3, 5)
_UPGRADE_HINT = (
    "upgrade one member at a time to the latest patch release, by changing its image in"
    " /etc/kubernetes/manifests/etcd.yaml and etcd.local.imageTag"
)
_MANIFESTS_HINT = "pass /etc/kubernetes/manifests from each control plane node, or --kubeconfig"
_CLEAN = "No custom content found"
_CUSTOM = "custom content"


def check_stacked(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find etcd members that are not at an API server's address, which is the only place where Talos looks."""
    out = ConversionBuilder({})
    control_plane.reject_external_etcd(cluster, out)
    for argument in cluster.arguments("apiServer").get("etcd-servers", ()):
        check_etcd_servers(argument, out)
    yield from (blocker(finding.location, finding.message, finding.hint) for finding in out.unsupported)
    expected = {f"https://{pod.address.rpartition(':')[0]}:{_PORT}" for pod in cluster.pods if pod.address}
    for pod in _members(cluster):
        advertised = ",".join(pod.arguments.get("advertise-client-urls", ()))
        if expected and advertised and not expected & set(advertised.split(",")):
            message = f"{advertised} is not an API server's address with port {_PORT}, where Talos looks for members"
            yield blocker(
                pod.location("--advertise-client-urls"), message, "make etcd listen on and advertise that address"
            )


def check_versions(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find members whose etcd version is incompatible with Talos's."""
    talos = cluster.plan.talos
    joining = ETCD.get(talos.contract)
    if joining is None:
        message = f"the etcd version of Talos {talos} is unknown"
        yield unknown(cluster.configuration.location(), message, "choose another version with --talos")
        return
    if can_lose_learner_promotion(talos):
        message = f"Talos {talos} has an etcd version that can lose a learner's promotion"
        yield blocker(INPUT, message, f"use {SAFE_LEARNERS} or newer")
    if not cluster.configuration.external_etcd and len(_members(cluster)) < max(1, len(cluster.control_planes)):
        yield unknown(INPUT, "the etcd manifests of some control plane nodes were not provided", _MANIFESTS_HINT)
    for location, image in _images(cluster):
        running = image_version(image)
        if running is None:
            hint = "use a version tag in the manifest, or check `etcdctl endpoint status` and waive this"
            yield unknown(location, "the image tag does not show the etcd version", hint)
        elif why := etcd_join_error(running, joining):
            hint = (
                _UPGRADE_HINT
                if joining >= running.contract and joining.minor <= running.minor + 1
                else _version_gap_hint(running)
            )
            yield blocker(location, f"etcd {joining} of Talos {talos} {why}", hint)


def _version_gap_hint(running: Version) -> str:
    minors = (running.contract, Contract(running.major, running.minor + 1))
    compatible = [str(talos) for talos, etcd in ETCD.items() if etcd in minors]
    if not compatible:
        return "upgrade Kubernetes with kubeadm first"
    return f"migrate to Talos {join_names(compatible, conjunction='or')} first"


def check_v2_data(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find custom data in etcd's v2 store, which keeps etcd 3.6 from starting."""
    joining = ETCD.get(cluster.plan.talos.contract)
    if joining is None or joining <= _LAST_WITH_V2:
        return
    running = {image_version(pod.image) for pod in _members(cluster)}
    if running and all(version and version.contract > _LAST_WITH_V2 for version in running):
        return
    for pod in _members(cluster):
        enabled = [
            *pod.arguments.get("enable-v2", ()),
            *(variable.value for variable in pod.variables if variable.name == "ETCD_ENABLE_V2"),
        ]
        if "true" in enabled:
            yield blocker(
                pod.location("--enable-v2"),
                "etcd's v2 API is enabled, but etcd 3.6 does not have it",
                "migrate its clients to the v3 API, then disable it",
            )
    yield from _check_v2_evidence(cluster)


def _check_v2_evidence(cluster: PreflightCluster) -> Iterator[Finding]:
    unchecked = []
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        output = str(evidence.value.get("v2store", "")) if evidence else ""
        if evidence and _CLEAN not in output and _CUSTOM in output:
            hint = "remove it as described in etcd's 3.6 upgrade guide"
            yield blocker(
                evidence.location("v2store"),
                "etcd has custom data in its v2 store, so etcd 3.6 would not start",
                hint,
                machine.name,
            )
        elif _CLEAN not in output:
            unchecked.append(str(machine))
    if unchecked or not cluster.control_planes:
        message = f"etcd's v2 store was not checked on {join_names(unchecked) or 'any control plane node'}"
        yield unknown(
            INPUT,
            message,
            "pass evidence from those nodes (docs/reference/cli-migrate.md#talos-stacks-kubeadm-preflight)",
        )


def _members(cluster: PreflightCluster) -> list[StaticPod]:
    return [pod for pod in cluster.pods if pod.section == "etcd"]


def _images(cluster: PreflightCluster) -> list[tuple[Location, str]]:
    """Return the members' images. Without manifests, use the tag in the ClusterConfiguration."""
    config, path = cluster.configuration, ("etcd", "local", "imageTag")
    configured = [(config.location(*path), f":{config.value(*path)}")] if config.has(*path) else []
    return [(pod.location("image"), pod.image) for pod in _members(cluster)] or configured
