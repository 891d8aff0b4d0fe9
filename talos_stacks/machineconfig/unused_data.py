"""Values of a stack file that are there for templates, and that no template reads."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.findings import Path as Place
from talos_stacks.topology import Topology

_WHOLE = re.compile(
    r"\b(?:for|set|with)\b[^%]*\.data\b(?!\s*[.\[])|\.data\s*\||\.data\[\s*[^'\"\s]|\.data\.(?:items|keys|values)\b"
)
"""In a template: it reads all of somebody's data, whatever the keys."""


def unread_data(topology: Topology, patches: Path) -> Iterator[Finding]:
    """Yield each key of `data` that is in no template below ``patches``, once for all nodes or zones that have it."""
    found: dict[tuple[str, str], Place] = {}
    for whose, place, data in _data(topology):
        for key in data:
            found.setdefault((whose, key), (*place, "data", key))
    text = "\n".join([*map(_text, sorted(patches.rglob("*.j2"))), str(topology.manifests)]) if found else ""
    if _WHOLE.search(text):
        return
    words = set(re.findall(r"[\w-]+", text))
    for (whose, key), place in found.items():
        if key not in words and (key.replace("-", "_").isidentifier() or key not in text):
            cure = f"correct the name, use it in a template as {whose}.data.{key}, or take it out"
            yield Finding.at(place, NOTHING, "does nothing: no template reads it", cure)


def _data(topology: Topology) -> Iterator[tuple[str, Place, Mapping[str, object]]]:
    """Yield the data of everybody who has some, with the name that templates have for whoever it is, and the place."""
    yield "cluster", (), topology.data
    for name, zone in topology.zones.items():
        yield f"cluster.zones.{name}", ("zones", name), zone.data
    for node in topology.nodes:
        yield "node", topology.place_of(node), node.data


def _text(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:  # said where it is to be rendered
        return ""
