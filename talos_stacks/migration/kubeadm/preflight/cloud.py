"""Check the external cloud provider and the Cinder CSI driver, which both find a server by its Node's name."""

from collections.abc import Iterator

from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.findings import Finding
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import blocker, warning

_CINDER = "cinder.csi.openstack.org"
_NAMING_HINT = "name each Talos node after its server, without a domain such as .novalocal"


def check_provider(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find Nodes that the cloud controller has not initialized, and warn about its naming requirement."""
    for node in kubeadm_node_objects(cluster):
        if any(taint.get("key") == UNINITIALIZED for taint in (node.value.get("spec") or {}).get("taints") or ()):
            message = "has not been initialized by the cloud controller, so Talos nodes would not be either"
            yield blocker(
                location_of(node, "taints"), message, "repair the cloud controller manager first", name_of(node)
            )
    for argument in cluster.arguments("controllerManager").get("cloud-provider", ()):
        if argument.value == "external":
            yield warning(argument.location, "the cloud controller finds a Node's server by its name", _NAMING_HINT)


def check_cinder(cluster: PreflightCluster) -> Iterator[Finding]:
    """Warn about the Cinder CSI driver's requirements."""
    for driver in cluster.all("CSIDriver"):
        if name_of(driver) == _CINDER:
            message = "finds the server to attach a volume to by the Node's name or by metadata"
            hint = f"{_NAMING_HINT}; drain a node before you delete its server, so that its volumes are detached"
            yield warning(location_of(driver), message, hint)
