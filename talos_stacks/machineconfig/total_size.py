"""Limit the total size of the patches and manifests: from the file sizes first, and again as templates grow."""

from collections import Counter
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machineconfig.charts import chart_path
from talos_stacks.machineconfig.layers import MANIFESTS, layer_folders
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machineconfig.templates.limits import MAX_OUTPUT_LENGTH
from talos_stacks.topology import Topology

_LISTED_FILES = 3
_HINT = "remove files or make them smaller, and install large manifests after the cluster is up"


class TotalSizeError(FindingsError):
    """Files are too large together. Nothing more may be read, so this is the only finding."""


class TotalSize:
    """The running total of the files that ``subject`` names."""

    def __init__(self, subject: str, limit: int = limits.NODE_PATCH_BYTES) -> None:
        self._subject = subject
        self._limit = limit
        self._sizes: Counter[str] = Counter()
        self._total = 0

    def add(self, sizes: Mapping[str, int]) -> None:
        """Count files, by their path below patches/. Raises TotalSizeError."""
        self._sizes.update(sizes)
        self._total += sum(sizes.values())
        if self._total <= self._limit:
            return
        largest = self._sizes.most_common(_LISTED_FILES)
        files = ", ".join(f"{project_path(source)} ({size / 2**20:.1f} MiB)" for source, size in largest)
        message = (
            f"{self._subject} reach {self._total / 2**20:.1f} MiB in total, over the limit of {self._limit >> 20} MiB;"
            f" the largest files: {files}"
        )
        raise TotalSizeError([Finding(Location(project_path(largest[0][0])), message, _HINT)])


def require_file_sizes(topology: Topology, sources: Sources) -> None:
    """Raise TotalSizeError if the files of a node, or those of all nodes, are too large. This reads none of them."""
    in_folder = cache(lambda folder: _sizes(sources.files(folder)))
    charts = {chart_path(topology, name) for name in topology.manifests.charts}
    renderings = sources.own_files(f"{MANIFESTS}/{topology.name}")
    manifests = _sizes((path, source) for source, path in renderings.items() if source in charts)
    for name in topology.manifests.folders:
        manifests |= in_folder(f"{MANIFESTS}/{name}")
    of_stack = dict(manifests)
    for node in topology.nodes:
        of_node = dict(manifests) if node.is_controlplane else {}
        for folder in layer_folders(topology, node):
            of_node |= in_folder(folder)
        TotalSize(f"the patches and manifests of {node.name}").add(of_node)
        of_stack |= of_node
    TotalSize("the patches and manifests of all nodes", limits.STACK_PATCH_BYTES).add(of_stack)


def _sizes(files: Iterable[tuple[Path, str]]) -> dict[str, int]:
    """A file that is too large by itself is never read, and gets its own error."""
    sizes = {source: path.stat().st_size for path, source in files}
    return {source: size for source, size in sizes.items() if size <= MAX_OUTPUT_LENGTH}
