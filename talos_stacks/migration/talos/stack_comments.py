"""Find the comments of the project for the settings that became keys of the stack file."""

from collections.abc import Iterable, Iterator, Sequence

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery.yaml.spans import Comments, Span
from talos_stacks.migration.talos.source_comments import is_disabled_setting
from talos_stacks.migration.talos.source_patches import SourceDocument, SourcePatch, scalar_text

_CONTROL_PLANE_TAINT = "node-role.kubernetes.io/control-plane"
_FIELDS: dict[str, tuple[tuple[str, ...], ...]] = {
    "nameservers": ((MAIN, "machine", "network", "nameservers"), ("ResolverConfig", "nameservers")),
    "timeServers": ((MAIN, "machine", "time", "servers"), ("TimeSyncConfig", "ntp", "servers")),
    "kubeProxy": ((MAIN, "cluster", "proxy", "disabled"), ("KubeProxyConfig", "enabled")),
    "discovery": ((MAIN, "cluster", "discovery", "enabled"), ("DiscoveryServiceConfig/default", "$patch")),
    "allowSchedulingOnControlPlanes": (
        (MAIN, "cluster", "allowSchedulingOnControlPlanes"),
        ("KubeNodeConfig", "taints", _CONTROL_PLANE_TAINT),
        (MAIN, "allowSchedulingOnControlPlanes"),
    ),
    "cni": ((MAIN, "cluster", "network", "cni"), ("KubeFlannelCNIConfig", "$patch"), (MAIN, "cniConfig")),
    **{
        key: ((MAIN, "cluster", "network", key), ("KubeNetworkConfig", key), (MAIN, in_talconfig))
        for key, in_talconfig in (
            ("podSubnets", "clusterPodNets"),
            ("serviceSubnets", "clusterSvcNets"),
            ("dnsDomain", "domain"),
        )
    },
}
"""The documents and paths that each stack key replaces. A key at the top of the main document is talconfig.yaml's."""
_SCHEMATIC_LISTS = {"extensions": "officialExtensions", "extraKernelArgs": "extraKernelArgs"}
"""The list of a schematic that each key of an image replaces."""


def notes_on_key(key: str, patches: Iterable[SourcePatch]) -> list[str]:
    """Return the comments on the field that a stack key replaces, and on the parents that start with that field."""
    for document in _documents(patches):
        for title, *path in _FIELDS.get(key, ()):
            trail = document.trail(tuple(path)) if document.title == title else []
            if trail and (notes := list(_notes(document, trail[-1]))):
                return notes
    return []


def comments_on_list(key: str, items: Sequence[str], patches: Iterable[SourcePatch]) -> dict[Path, Comments]:
    """Return the comments on a list of an image, at the empty path, and on each of its items, at its index."""
    found: dict[Path, Comments] = {}
    for document in _documents(patches) if key in _SCHEMATIC_LISTS else ():
        for span in document.root.walk():
            texts = list(map(scalar_text, span.children))
            if span.path[-1:] != (_SCHEMATIC_LISTS[key],) or sorted(texts) != sorted(items):
                continue
            paths: dict[Path, Path] = {(): span.path}
            for index, text in enumerate(texts):
                paths[items.index(text),] = (*span.path, index)
            found = {path: document.comments[own] for path, own in paths.items() if own in document.comments} | found
    return found


def _documents(patches: Iterable[SourcePatch]) -> Iterator[SourceDocument]:
    return (document for patch in patches for document in patch.documents)


def _notes(document: SourceDocument, field: Span) -> Iterator[str]:
    for path, comments in document.comments.items():
        if path[: len(field.path)] == field.path or document.subject_of(path)[: len(field.path)] == field.path:
            lines = (*comments.above, comments.beside, *comments.below)
            is_inside = path[: len(field.path)] == field.path and path != field.path
            yield from (line for line in lines if line and (is_inside or not is_disabled_setting(line)))
