"""Find patch folders that were left behind when a role, zone or node was renamed, or a stack was copied."""

from collections.abc import Iterator
from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.layers import check_copied_nodes, check_folder_names
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load as load_yaml
from talos_stacks.topology import Topology, TopologyError, load


def find_orphaned_patches(topology: Topology, project: Path) -> tuple[Finding, ...]:
    """Return the orphaned folders while checking a single stack, or nothing if another stack file is unreadable.

    All stacks of a project share the patches. The other stacks are read only if this one leaves a folder unused.
    """
    patches = project / "patches"
    if not any(check_folder_names(patches, [topology])):
        return ()
    try:
        others = [load(cluster) for cluster in _clusters(project)]
    except (ConfigError, TopologyError, OSError, ValueError):
        return ()
    return (*check_folder_names(patches, [topology, *others]), *check_copied_nodes(patches, topology, others))


def _clusters(project: Path) -> Iterator[object]:
    for path in sorted(project.glob("Pulumi.*.yaml")):
        for document in load_yaml(path.read_text(encoding="utf-8")):
            config = document.get("config") if isinstance(document, dict) else None
            if isinstance(config, dict):
                yield from (value for key, value in config.items() if key.endswith(":cluster"))
