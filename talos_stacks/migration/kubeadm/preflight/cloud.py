"""An external cloud provider and Cinder's driver: both know a machine by the name of its Node."""

from collections.abc import Iterator

from talos_stacks.migration.kubeadm.nodes import of_kubeadm
from talos_stacks.migration.kubeadm.preflight.cluster import Cluster, name_of, place_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, stops, warns

_CINDER = "cinder.csi.openstack.org"
_WAITS = "node.cloudprovider.kubernetes.io/uninitialized"
_NAMES = "give each Talos node the name of its server, without a domain such as .novalocal"


def provider(cluster: Cluster) -> Iterator[Problem]:
    """Say what a cloud controller needs, and find Nodes that it has not seen."""
    for node in of_kubeadm(cluster):
        if any(taint.get("key") == _WAITS for taint in (node.value.get("spec") or {}).get("taints") or ()):
            message = "still waits for the cloud controller, as each Talos node would"
            yield stops(place_of(node, "taints"), message, "repair the cloud controller manager first", name_of(node))
    for argument in cluster.arguments("controllerManager").get("cloud-provider", ()):
        if argument.value == "external":
            yield warns(argument.place, "the cloud controller finds a Node's server by its name", _NAMES)


def cinder(cluster: Cluster) -> Iterator[Problem]:
    """Say what Cinder's driver needs."""
    for driver in cluster.all("CSIDriver"):
        if name_of(driver) == _CINDER:
            message = "attaches volumes to the server that a Node is, which it finds by name or metadata"
            cure = f"{_NAMES}; drain a node before its server is deleted, so that its volumes are free"
            yield warns(place_of(driver), message, cure)
