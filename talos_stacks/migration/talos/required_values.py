"""What only a person can say of a cluster that is imported."""

from collections.abc import Iterator
from typing import Any

from talos_stacks.findings import Path, written
from talos_stacks.migration.yaml_writer import Blank


def blanks_in(cluster: Any) -> dict[str, Blank]:
    """Return what has to be filled in, by its place as people write it."""
    return {written(place): blank for place, blank in _blanks(cluster, ())}


def with_stand_ins(value: Any) -> Any:
    """Return a value with something in place of what has to be filled in."""
    if isinstance(value, dict):
        return {key: with_stand_ins(each) for key, each in value.items()}
    if isinstance(value, list):
        return [with_stand_ins(each) for each in value]
    return value.stand_in if isinstance(value, Blank) else value


def _blanks(value: Any, place: Path) -> Iterator[tuple[Path, Blank]]:
    if isinstance(value, Blank):
        yield place, value
    elif isinstance(value, dict | list):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _blanks(each, (*place, key))
