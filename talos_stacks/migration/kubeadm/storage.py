"""Report what the storage drivers of a kubeadm cluster need on Talos."""

from collections.abc import Iterator

from talos_stacks.findings import join_names
from talos_stacks.machineconfig.checks.extensions import LONGHORN_EXTENSIONS
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.topology import Topology

LONGHORN_GUIDE = "docs/reference/kubeadm-migration.md#longhorn"
_EXTENSIONS = f"the extensions {join_names(LONGHORN_EXTENSIONS)}"
_VOLUME = "a data volume for its replicas"


def longhorn_managers(existing: SourceCluster) -> Iterator[Object]:
    """Yield Longhorn's DaemonSet, if the cluster has it."""
    return (item for item in existing.all("DaemonSet") if get(item.value, "metadata", "name") == "longhorn-manager")


def missing_for_longhorn(topology: Topology | None) -> list[str]:
    """Return what Longhorn needs and the stack lacks. Without a stack, that is everything."""
    if topology is None:
        return [_EXTENSIONS, _VOLUME]
    nodes = [node for node in topology.nodes if topology.allow_scheduling_on_control_planes or not node.is_controlplane]
    images = [image for image in map(topology.image_of, nodes) if image.has_known_contents]
    missing = []
    if not all(image.has(name) for image in images for name in LONGHORN_EXTENSIONS):
        missing.append(_EXTENSIONS)
    if nodes and not any(map(topology.platform.volumes_of, nodes)):
        missing.append(_VOLUME)
    return missing


def convert_storage(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Name what the user has to add to the stack file for Longhorn."""
    for manager in longhorn_managers(existing):
        out.change(
            manager.location(), "", f"Longhorn needs {join_names(missing_for_longhorn(None))} ({LONGHORN_GUIDE})"
        )
