"""What changes for which machines, as `talos-stacks diff --output json` says it."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Group:
    """Machines for which the same things change."""

    machines: tuple[str, ...]
    changes: tuple[Mapping[str, Any], ...]
    """Each has ``path``, ``kind``, ``secret``, ``cause`` (file and line), and ``old`` and ``new`` where they show."""
    only: str | None = None
    """``old`` or ``new`` where the machines are on one side alone."""


def grouped(nodes: Iterable[Mapping[str, Any]]) -> tuple[Group, ...]:
    """Return the nodes that differ, those with the same changes together."""
    found: dict[str, list[Mapping[str, Any]]] = {}
    for node in nodes:
        if node["only"] or node["changes"]:
            found.setdefault(json.dumps([node["only"], node["changes"]]), []).append(node)
    return tuple(
        Group(tuple(node["node"] for node in same), tuple(same[0]["changes"]), same[0]["only"])
        for same in found.values()
    )
