"""Find the values that the user must fill in after an import."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.findings import Path, written
from talos_stacks.migration.yaml_writer import Blank


def blanks_in(cluster: Any) -> dict[str, Blank]:
    """Return the blanks in a topology, keyed by formatted path."""
    return {written(path): blank for path, blank in _blanks(cluster, ())}


def with_stand_ins(value: Any) -> Any:
    """Return a copy with each blank replaced by its placeholder."""
    if isinstance(value, dict):
        return {key: with_stand_ins(item) for key, item in value.items()}
    if isinstance(value, list):
        return [with_stand_ins(item) for item in value]
    return value.stand_in if isinstance(value, Blank) else value


def _blanks(value: Any, path: Path) -> Iterator[tuple[Path, Blank]]:
    if isinstance(value, Blank):
        yield path, value
    elif isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _blanks(item, (*path, key))
