"""Find patch folders that were left behind when a role, zone, stack or node was renamed, or a stack was copied."""

from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.layers import check_copied_nodes, check_folder_names, check_stack_folders
from talos_stacks.topology import Topology, TopologyError, load, stackfile


def find_orphaned_patches(topology: Topology, project: Path) -> tuple[Finding, ...]:
    """Return the orphaned folders while checking a single stack."""
    stacks = stackfile.names(project)
    # A program whose stack has no file may have other stacks without one, so none of their folders is an orphan.
    of_stacks = check_stack_folders(project / "patches", stacks) if topology.stack in stacks else ()
    return (*of_stacks, *_find_unused_by_nodes(topology, project))


def _find_unused_by_nodes(topology: Topology, project: Path) -> tuple[Finding, ...]:
    """Return the orphaned folders of roles, zones and nodes, or nothing if another stack file is unreadable.

    All stacks of a project share the patches. The other stacks are read only if this one leaves a folder unused.
    """
    patches = project / "patches"
    if not any(check_folder_names(patches, [topology])):
        return ()
    try:
        others = load_topologies(project)
    except (stackfile.StackFileError, TopologyError):
        return ()
    return (*check_folder_names(patches, [topology, *others]), *check_copied_nodes(patches, topology, others))


def load_topologies(project: Path) -> list[Topology]:
    """Load the clusters of all stack files in a project. Raises StackFileError or TopologyError."""
    clusters = (cluster for name in stackfile.names(project) for cluster in stackfile.read_clusters(name, project))
    return [load(cluster.values) for cluster in clusters]
