"""The list of preflight checks, and the functions that run them."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from talos_stacks.clients.kubernetes.nodes import ZONE_LABEL
from talos_stacks.findings import Finding, Location, Severity, join_names
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.addons import LONGHORN_GUIDE, longhorn_managers, missing_for_longhorn
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, labels_of
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight import api_address, cni, control_plane, machines, talos_configs, workloads
from talos_stacks.migration.kubeadm.preflight.cluster import MigrationTarget, PreflightCluster, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import Report, apply_waivers, warning
from talos_stacks.topology.platforms.proxmox.settings import ProxmoxSettings

_PROXMOX_DRIVER = "csi.proxmox.sinextra.dev"


def check_longhorn(cluster: PreflightCluster) -> Iterator[Finding]:
    """Warn about what Longhorn needs on Talos. Patches may provide it in ways that the stack file does not show."""
    for manager in longhorn_managers(cluster):
        if missing := missing_for_longhorn(cluster.plan.topology):
            message = f"on Talos, Longhorn needs {join_names(missing)}"
            yield warning(location_of(manager), message, f"add that to the stack ({LONGHORN_GUIDE})", name_of(manager))


def check_proxmox_zones(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find successors whose zone label will not name their VM's host, which is how the driver finds the VM."""
    topology = cluster.plan.topology
    has_driver = any(name_of(driver) == _PROXMOX_DRIVER for driver in cluster.all("CSIDriver"))
    if not (has_driver and topology and topology.migration and isinstance(topology.platform, ProxmoxSettings)):
        return
    successors = {node.replaces: node for node in (*topology.nodes, *topology.migration.later)}
    for old in kubeadm_node_objects(cluster):
        successor = successors.get(name_of(old))
        if successor is None or get(old.value, "spec", "providerID"):  # A cloud controller sets the label.
            continue
        zone, host = successor.zone or labels_of(old).get(ZONE_LABEL), topology.platform.host_of(successor)
        if zone and zone != host:
            message = (
                f"{successor.name} gets the zone {zone} but runs on {host}, so the Proxmox CSI driver cannot find it"
            )
            hint = f"set `host: {zone}` for {successor.name}, or give it the label {ZONE_LABEL}: {host} in a patch"
            yield warning(location_of(old, "labels"), message, hint, name_of(old))


@dataclass(frozen=True)
class Check:
    """A preflight check, and a description of what it requires."""

    run: Callable[[PreflightCluster], Iterator[Finding]]
    description: str


CHECKS: Mapping[str, Check] = {
    "nodes": Check(machines.check_nodes, "all Nodes of the cluster are known and reachable"),
    "cluster-api": Check(machines.check_cluster_api, "Cluster API does not manage the machines"),
    "settings": Check(
        control_plane.check_supported_settings,
        "Talos supports the settings in the ClusterConfiguration and static pods",
    ),
    "networks": Check(control_plane.check_networks, "the stack has the cluster's endpoint and networks (`up` only)"),
    "kubernetes-version": Check(
        control_plane.check_kubernetes_version, "the stack has the running minor version (`up` only)"
    ),
    "token-issuer": Check(
        talos_configs.check_token_issuer, "Talos and kubeadm accept each other's service account tokens (`up` only)"
    ),
    "arguments": Check(talos_configs.check_arguments, "the Talos nodes get the control plane's flags (`up` only)"),
    "encryption": Check(
        talos_configs.check_encryption, "the Talos nodes have encryption at rest only if kubeadm has it (`up` only)"
    ),
    "etcd-stacked": Check(
        control_plane.check_stacked_etcd, "etcd runs on the control plane nodes, at the API servers' addresses"
    ),
    "etcd-version": Check(
        control_plane.check_etcd_versions, "Talos's etcd has the running minor version or the next one"
    ),
    "etcd-v2-data": Check(control_plane.check_v2_data, "etcd 3.5 has no custom data in its v2 store"),
    "api-certificate": Check(
        control_plane.check_certificates, "API server certificates include 127.0.0.1 and localhost"
    ),
    "encryption-keys": Check(
        control_plane.check_encryption_keys, "Talos supports the provider and key that encrypt Secrets"
    ),
    "bootstrap-token": Check(machines.check_tokens, "an unexpired bootstrap token lets kubeadm and Talos nodes join"),
    "endpoint-health": Check(workloads.check_endpoint_health, "load balancers do not check API servers anonymously"),
    "local-api-address": Check(
        api_address.check_loopback_addresses, "no workload reaches the API through a proxy on its node"
    ),
    "local-api-proxy": Check(api_address.check_proxies, "kubelets behind a local proxy keep an API server"),
    "kube-vip": Check(
        api_address.check_kube_vip_addresses,
        "each address of kube-vip has one owner during and after the migration, and no node uses it as its own",
    ),
    "anonymous-probe": Check(workloads.check_probes, "API server health probes are authenticated"),
    "host-path": Check(workloads.check_host_paths, "workloads mount only host paths that exist on Talos"),
    "disruption-budget": Check(workloads.check_budgets, "PodDisruptionBudgets allow an eviction"),
    "local-volume": Check(workloads.check_local_volumes, "no volume has its data on the disk of a kubeadm machine"),
    "cilium-restarts": Check(
        cni.check_cilium_restarts, "a Helm upgrade does not restart Cilium agents on kubeadm nodes"
    ),
    "cilium-endpoint": Check(
        cni.check_cilium_endpoint, "Cilium agents use an API endpoint that kubeadm nodes can reach"
    ),
    "cilium-cgroup": Check(cni.check_cilium_cgroups, "Cilium agents do not mount cgroups themselves"),
    "cilium-capabilities": Check(
        cni.check_cilium_capabilities, "Cilium agents request only capabilities that Talos allows"
    ),
    "cilium-agent": Check(cni.check_cilium_agent, "Cilium agents can start on the kernel of the Talos version"),
    "cilium-envoy": Check(cni.check_cilium_envoy, "a Helm upgrade does not restart Cilium's Envoy on kubeadm nodes"),
    "cilium-traffic": Check(
        cni.check_cilium_traffic, "Talos nodes accept the traffic that Cilium's settings need (`up` only)"
    ),
    "cni-ports": Check(cni.check_calico_ports, "Talos nodes accept Calico's node-to-node traffic"),
    "service-ports": Check(cni.check_services, "Talos workers accept traffic to the Services' NodePorts"),
    "host-ports": Check(cni.check_host_ports, "Talos workers accept traffic to host ports (`up` only)"),
    "cloud-provider": Check(
        workloads.check_cloud_provider, "Nodes are named after their servers and initialized by the cloud"
    ),
    "cinder-driver": Check(workloads.check_cinder, "the Cinder CSI driver can find each Node's server"),
    "longhorn": Check(check_longhorn, "the Talos nodes have what Longhorn needs"),
    "proxmox-zone": Check(
        check_proxmox_zones, "each node's zone label names its host, for the Proxmox CSI driver (`up` only)"
    ),
    "clock": Check(machines.check_clocks, "the clocks of the control plane nodes are synchronized"),
    "node-ports": Check(machines.check_ports, "kubeadm and Talos nodes can reach each other"),
}
_REPEATED_CHECKS = (
    "kubernetes-version",
    "token-issuer",
    "bootstrap-token",
    "host-path",
    "local-volume",
    "service-ports",
)
"""The checks whose results can change during a migration, and that also work on a half-migrated cluster."""

LISTS: Mapping[str, Mapping[str, str]] = {
    "/apis/apps/v1/daemonsets": {},
    "/apis/apps/v1/deployments": {},
    "/apis/apps/v1/statefulsets": {},
    "/apis/batch/v1/cronjobs": {},
    "/apis/policy/v1/poddisruptionbudgets": {},
    "/apis/storage.k8s.io/v1/csidrivers": {},
    "/api/v1/persistentvolumes": {},
    "/api/v1/services": {},
    "/api/v1/namespaces/kube-system/secrets": {"fieldSelector": "type=bootstrap.kubernetes.io/token"},
}
"""The API lists that the checks need besides kubeadm's ConfigMaps, Nodes and pods: query parameters by path."""


def preflight(
    objects: Sequence[Object],
    plan: MigrationTarget,
    waivers: Mapping[str, str],
    waivers_location: Location | None = None,
) -> Report:
    """Run all checks. ``waivers`` maps ``check``, or ``check@object`` for a single object, to the reason.

    ``waivers_location`` locates the waivers if they come from a file. Raises FindingsError without a valid
    ClusterConfiguration.
    """
    return apply_waivers(_run_checks(PreflightCluster(objects, plan), CHECKS), waivers, CHECKS, waivers_location)


def repeated_findings(
    objects: Sequence[Object], plan: MigrationTarget, waivers: Mapping[str, str]
) -> tuple[Finding, ...]:
    """Return the findings that block the next step of a migration. Raises like `preflight`."""
    report = apply_waivers(_run_checks(PreflightCluster(objects, plan), _REPEATED_CHECKS), waivers, CHECKS, Location())
    return (*report.with_severity(Severity.ERROR), *report.with_severity(Severity.UNKNOWN))


def _run_checks(cluster: PreflightCluster, checks: Iterable[str]) -> Iterator[Finding]:
    for check in checks:
        for finding in CHECKS[check].run(cluster):
            yield replace(finding, check=check)
