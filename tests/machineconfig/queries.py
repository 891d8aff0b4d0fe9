"""Query rendered configs and their errors."""

from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from talos_stacks.topology import Topology
from tests.machineconfig.stacks import (
    errors_and_warnings,
    rendered,
)


def plan_errors(folder: Path, files: dict[str, str], **changes: Any) -> tuple[str, ...]:
    return errors_and_warnings(folder, files, **changes)[0]


def values_at(topology: Topology, name: str, *path: str) -> list[Any]:
    """Return every value that a node's patches set at a path, in order."""
    values = []
    for patch in rendered(topology, name):
        for document in YAML(typ="safe", pure=True).load_all(patch.text):
            for key in path:
                document = document.get(key) if isinstance(document, dict) else None
            if document is not None:
                values.append(document)
    return values
