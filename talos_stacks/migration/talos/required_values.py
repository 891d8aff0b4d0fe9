"""Find the values that the user must fill in after an import."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.findings import Path, format_path
from talos_stacks.migration.yaml_writer import Blank


def blanks_in(cluster: Any) -> dict[str, Blank]:
    """Return the blanks in a topology, keyed by formatted path."""
    return {format_path(path): blank for path, blank in _blanks(cluster, ())}


def with_placeholders(value: Any) -> Any:
    """Return a copy with each blank replaced by its placeholder."""
    if isinstance(value, dict):
        return {key: with_placeholders(item) for key, item in value.items()}
    if isinstance(value, list):
        return [with_placeholders(item) for item in value]
    return value.placeholder if isinstance(value, Blank) else value


def _blanks(value: Any, path: Path) -> Iterator[tuple[Path, Blank]]:
    if isinstance(value, Blank):
        yield path, value
    elif isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _blanks(item, (*path, key))
