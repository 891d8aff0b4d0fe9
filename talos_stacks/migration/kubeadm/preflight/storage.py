"""Check that Longhorn and the Proxmox CSI driver find on the Talos nodes what they had on the kubeadm machines."""

from collections.abc import Iterator

from talos_stacks.clients.kubernetes.nodes import ZONE_LABEL
from talos_stacks.findings import join_names
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects, labels_of
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, warning
from talos_stacks.migration.kubeadm.storage import LONGHORN_GUIDE, longhorn_managers, missing_for_longhorn
from talos_stacks.topology.platforms.proxmox.settings import ProxmoxSettings

_PROXMOX_DRIVER = "csi.proxmox.sinextra.dev"


def check_longhorn(cluster: PreflightCluster) -> Iterator[Problem]:
    """Warn about what Longhorn needs on Talos. Patches may provide it in ways that the stack file does not show."""
    for manager in longhorn_managers(cluster):
        if missing := missing_for_longhorn(cluster.plan.topology):
            message = f"on Talos, Longhorn needs {join_names(missing)}"
            yield warning(location_of(manager), message, f"add that to the stack ({LONGHORN_GUIDE})", name_of(manager))


def check_proxmox_zones(cluster: PreflightCluster) -> Iterator[Problem]:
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
