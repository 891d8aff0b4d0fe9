"""The list of preflight checks, and the functions that run them."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from talos_stacks.findings import Finding, Place
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight import (
    addons,
    api_server,
    calico,
    cilium,
    cloud,
    etcd,
    machines,
    settings,
    token,
)
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, Plan
from talos_stacks.migration.kubeadm.preflight.report import Problem, Report, Severity, judged


@dataclass(frozen=True)
class Check:
    """A preflight check, and a description of what it requires."""

    run: Callable[[Cluster], Iterator[Problem]]
    says: str


CHECKS: Mapping[str, Check] = {
    "nodes": Check(machines.nodes, "all Nodes of the cluster are known and reachable"),
    "settings": Check(settings.carried, "Talos supports the settings in the ClusterConfiguration and static pods"),
    "networks": Check(settings.networks, "the stack has the cluster's endpoint and networks (preview and `up` only)"),
    "kubernetes-version": Check(settings.version, "the stack has the running minor version (preview and `up` only)"),
    "etcd-stacked": Check(etcd.stacked, "etcd runs on the control plane nodes, at the API servers' addresses"),
    "etcd-version": Check(etcd.versions, "Talos's etcd has the running minor version or the next one"),
    "etcd-v2-data": Check(etcd.v2_data, "etcd 3.5 has no custom data in its v2 store"),
    "api-certificate": Check(api_server.certificates, "API server certificates include 127.0.0.1 and localhost"),
    "encryption-keys": Check(api_server.encryption_keys, "Talos supports the provider and key that encrypt Secrets"),
    "bootstrap-token": Check(token.tokens, "an unexpired bootstrap token lets kubeadm and Talos nodes join"),
    "endpoint-health": Check(addons.endpoint_health, "load balancers use TCP health checks for the API servers"),
    "anonymous-probe": Check(addons.probes, "API server health probes are authenticated"),
    "host-path": Check(addons.host_paths, "workloads mount only host paths that exist on Talos"),
    "disruption-budget": Check(addons.budgets, "PodDisruptionBudgets allow an eviction"),
    "local-volume": Check(machines.local_volumes, "no PersistentVolume is on the disk of a kubeadm machine"),
    "cilium-restarts": Check(cilium.restarts, "a Helm upgrade does not restart Cilium agents on kubeadm nodes"),
    "cilium-endpoint": Check(cilium.endpoint, "Cilium agents use an API endpoint that kubeadm nodes can reach"),
    "cilium-cgroup": Check(cilium.cgroups, "Cilium agents do not mount cgroups themselves"),
    "cilium-capabilities": Check(cilium.capabilities, "Cilium agents request only capabilities that Talos allows"),
    "cilium-envoy": Check(cilium.envoy, "a Helm upgrade does not restart Cilium's Envoy on kubeadm nodes"),
    "cni-ports": Check(calico.ports, "Talos nodes accept Calico's node-to-node traffic"),
    "cloud-provider": Check(cloud.provider, "Nodes are named after their servers and initialized by the cloud"),
    "cinder-driver": Check(cloud.cinder, "the Cinder CSI driver can find each Node's server"),
    "clock": Check(machines.clocks, "the clocks of the control plane nodes are synchronized"),
    "node-ports": Check(machines.ports, "kubeadm and Talos nodes can reach each other"),
}
_OFFLINE_CHECKS = ("settings", "networks", "kubernetes-version", "etcd-stacked", "etcd-version")

LISTS: Mapping[str, Mapping[str, str]] = {
    "/apis/apps/v1/daemonsets": {},
    "/apis/apps/v1/deployments": {},
    "/apis/apps/v1/statefulsets": {},
    "/apis/batch/v1/cronjobs": {},
    "/apis/policy/v1/poddisruptionbudgets": {},
    "/apis/storage.k8s.io/v1/csidrivers": {},
    "/api/v1/persistentvolumes": {},
    "/api/v1/namespaces/kube-system/secrets": {"fieldSelector": "type=bootstrap.kubernetes.io/token"},
}
"""The API lists that the checks need besides kubeadm's ConfigMaps, Nodes and pods: query parameters by path."""


def preflight(objects: Sequence[Object], plan: Plan, waivers: Mapping[str, str], kept: Place | None = None) -> Report:
    """Run all checks. ``waivers`` maps ``check``, or ``check@object`` for a single object, to the reason.

    ``kept`` locates the waivers if they come from a file. Raises FindingsError without a valid ClusterConfiguration.
    """
    return judged(_run_checks(Cluster(objects, plan), CHECKS), waivers, CHECKS, kept)


def foreseen(cluster: Cluster, waivers: Mapping[str, str]) -> tuple[Finding, ...]:
    """Return the blocking findings that follow from the ClusterConfiguration alone."""
    return judged(_run_checks(cluster, _OFFLINE_CHECKS), waivers, CHECKS, Place()).of(Severity.STOP)


def _run_checks(cluster: Cluster, checks: Iterable[str]) -> Iterator[Problem]:
    for check in checks:
        for problem in CHECKS[check].run(cluster):
            yield replace(problem, finding=replace(problem.finding, check=check))
