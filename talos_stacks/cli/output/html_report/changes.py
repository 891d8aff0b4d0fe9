"""Group the output of `talos-stacks diff --output json` by nodes with identical changes."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Group:
    """Nodes that have identical changes."""

    machines: tuple[str, ...]
    changes: tuple[Mapping[str, Any], ...]
    """Each has ``path``, ``kind``, ``secret``, ``cause`` (file and line), and ``old`` and ``new`` unless redacted."""
    only: str | None = None
    """``old`` or ``new`` if the nodes exist on that side only."""


def grouped(nodes: Iterable[Mapping[str, Any]]) -> tuple[Group, ...]:
    """Return the nodes that differ, grouped by their changes."""
    groups: dict[str, list[Mapping[str, Any]]] = {}
    for node in nodes:
        if node["only"] or node["changes"]:
            groups.setdefault(json.dumps([node["only"], node["changes"]]), []).append(node)
    return tuple(
        Group(tuple(node["node"] for node in members), tuple(members[0]["changes"]), members[0]["only"])
        for members in groups.values()
    )
