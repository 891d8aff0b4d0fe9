"""All checks of a preflight by their ids, in the order in which they are read."""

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
    """What finds something, and what it asks for."""

    run: Callable[[Cluster], Iterator[Problem]]
    says: str


CHECKS: Mapping[str, Check] = {
    "nodes": Check(machines.nodes, "all machines of the cluster are known"),
    "settings": Check(settings.carried, "Talos can do what the ClusterConfiguration and the static pods say"),
    "networks": Check(settings.networks, "the stack has the cluster's endpoint and networks; at preview and `up`"),
    "kubernetes-version": Check(settings.version, "the stack has the minor version that runs; at preview and `up`"),
    "etcd-stacked": Check(etcd.stacked, "etcd runs on the control planes, at the addresses of the API servers"),
    "etcd-version": Check(etcd.versions, "Talos's etcd is of the running minor version or the next one"),
    "etcd-v2-data": Check(etcd.v2_data, "etcd 3.5 has no data of its second API"),
    "api-certificate": Check(api_server.certificates, "API servers' certificates name 127.0.0.1 and localhost"),
    "encryption-keys": Check(api_server.encryption_keys, "what encrypts Secrets in etcd is something that Talos has"),
    "bootstrap-token": Check(token.tokens, "a bootstrap token lets nodes of both kinds join, and lasts"),
    "endpoint-health": Check(addons.endpoint_health, "load balancers check API servers by TCP alone"),
    "anonymous-probe": Check(addons.probes, "whoever asks API servers for their health has an identity"),
    "host-path": Check(addons.host_paths, "add-ons mount only paths that Talos machines have"),
    "disruption-budget": Check(addons.budgets, "disruption budgets let a pod go"),
    "local-volume": Check(machines.local_volumes, "no volume is on a disk of a machine that goes"),
    "cilium-restarts": Check(cilium.restarts, "Cilium's agents are not restarted on kubeadm's machines"),
    "cilium-endpoint": Check(cilium.endpoint, "Cilium's agents find the API on kubeadm's machines too"),
    "cilium-cgroup": Check(cilium.cgroups, "Cilium's agents take cgroups as they are"),
    "cilium-capabilities": Check(cilium.capabilities, "Cilium's agents ask only for capabilities that Talos gives"),
    "cilium-envoy": Check(cilium.envoy, "Cilium's Envoy is not restarted on kubeadm's machines"),
    "cni-ports": Check(calico.ports, "Talos's nodes let in what Calico sends from node to node"),
    "cloud-provider": Check(
        cloud.provider, "Nodes have the names of their servers, and the cloud controller sees them"
    ),
    "cinder-driver": Check(cloud.cinder, "Cinder's driver finds the server of each Node"),
    "clock": Check(machines.clocks, "control planes follow time servers"),
    "node-ports": Check(machines.ports, "both kinds of machines reach each other"),
}
_FORESEEN = ("settings", "networks", "kubernetes-version", "etcd-stacked", "etcd-version")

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
"""What they look at in a living cluster, beside kubeadm's ConfigMaps, Nodes and pods: queries by path."""


def preflight(objects: Sequence[Object], plan: Plan, waivers: Mapping[str, str], kept: Place | None = None) -> Report:
    """Check a cluster; ``waivers`` are reasons by the check that is accepted, or ``check@object`` for one object alone.

    ``kept`` is where they are, if that is a file. Raises FindingsError where no ClusterConfiguration can be read.
    """
    return judged(_found(Cluster(objects, plan), CHECKS), waivers, CHECKS, kept)


def foreseen(cluster: Cluster, waivers: Mapping[str, str]) -> tuple[Finding, ...]:
    """Return what stops a move by the ClusterConfiguration alone, whatever else the cluster has."""
    return judged(_found(cluster, _FORESEEN), waivers, CHECKS, Place()).of(Severity.STOP)


def _found(cluster: Cluster, checks: Iterable[str]) -> Iterator[Problem]:
    for check in checks:
        for problem in CHECKS[check].run(cluster):
            yield replace(problem, finding=replace(problem.finding, check=check))
