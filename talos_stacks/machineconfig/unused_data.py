"""Find ``data`` keys in a stack file that no template reads."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machineconfig.templates.limits import MAX_TEMPLATE_LENGTH
from talos_stacks.topology import Topology

_MAX_TEMPLATE_BYTES = 4 * MAX_TEMPLATE_LENGTH  # in UTF-8
_READS_ANY_KEY = re.compile(
    r"\b(?:for|set|with)\b[^%]*\.data\b(?!\s*[.\[])|\.data\s*\||\.data\[\s*[^'\"\s]|\.data\.(?:items|keys|values)\b"
)
"""Template code that reads a ``data`` mapping without naming a key."""


def find_unused_data(topology: Topology, sources: Sources) -> Iterator[Finding]:
    """Report each ``data`` key that appears in no template, once for all nodes that have it."""
    paths: dict[tuple[str, str], KeyPath] = {}
    for variable, path, data in _data_mappings(topology):
        for key in data:
            paths.setdefault((variable, key), (*path, "data", key))
    text = "\n".join([*map(_read, sources.templates), str(topology.manifests)]) if paths else ""
    if _READS_ANY_KEY.search(text):
        return
    words = set(re.findall(r"[\w-]+", text))
    for (variable, key), path in paths.items():
        if key not in words and (key.replace("-", "_").isidentifier() or key not in text):
            hint = f"correct the name, use it in a template as {variable}.data.{key}, or remove it"
            yield Finding.at(path, NOTHING, "has no effect: no template reads it", hint)


def _data_mappings(topology: Topology) -> Iterator[tuple[str, KeyPath, Mapping[str, object]]]:
    """Yield each ``data`` mapping with its owner's template variable and path in the stack file."""
    yield "cluster", (), topology.data
    for name, zone in topology.zones.items():
        yield f"cluster.zones.{name}", ("zones", name), zone.data
    yield from (("node", topology.place_of(node), node.data) for node in topology.nodes if node.data)


def _read(path: Path) -> str:
    try:
        return limits.read_text(path, _MAX_TEMPLATE_BYTES, errors="replace")
    except OSError:  # reported when the file is rendered
        return ""
