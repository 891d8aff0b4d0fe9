"""Find what two stacks both claim outside their clusters. The models mark such keys as ``Exclusive``."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from talos_stacks.findings import NOTHING, Finding, Path, format_path, join_names
from talos_stacks.topology.model import Exclusive, Model
from talos_stacks.topology.topology import Topology
lazy from talos_stacks.topology.platforms.scaleway.foundation import Foundation

SHARED_WITH_STACK = "shared-with-stack"
"""The id of the findings about something that is certainly the same in both stacks."""


@dataclass(frozen=True)
class _Claim:
    path: Path
    """The key, without list indexes and names."""
    mark: Exclusive
    value: str
    place: Path
    """The key, with list indexes and names."""


def duplicate_claims(ours: Topology, theirs: Topology) -> Iterator[Finding]:
    """Report what two stacks claim, at the keys of ``ours``. A waiver in either of them accepts what is certain."""
    waived = {waiver.path for waiver in (*ours.waivers, *theirs.waivers) if waiver.check == SHARED_WITH_STACK}
    for finding, mark in _shared(ours, theirs, f"{ours.stack} and {theirs.stack}"):
        if mark.unless:
            yield finding
        elif not waived & {None, format_path(finding.location.path)}:
            yield replace(finding, check=SHARED_WITH_STACK)


def shared_keys(ours: Topology, theirs: Topology) -> Iterator[tuple[Path, str]]:
    """Yield the full path of each key that ``duplicate_claims`` reports, with the kind of thing that it names."""
    reported = {finding.location.path for finding in duplicate_claims(ours, theirs)}
    claims = (claim for claim in _common_claims(ours, theirs, ()) if claim.path in reported)
    return ((claim.place, claim.mark.thing) for claim in claims)


def duplicate_foundation_claims(ours: Foundation, theirs: Foundation, stacks: str) -> Iterator[Finding]:
    """Report what the foundations of two stacks claim. ``stacks`` has their names."""
    return (finding for finding, _ in _shared(ours, theirs, stacks, ("foundation",)))


def _common_claims(ours: Model, theirs: Model, root: Path) -> Iterator[_Claim]:
    taken = {(claim.mark.thing, claim.value) for claim in _claims(theirs, theirs, root, root)}
    return (claim for claim in _claims(ours, ours, root, root) if (claim.mark.thing, claim.value) in taken)


def _shared(ours: Model, theirs: Model, stacks: str, root: Path = ()) -> Iterator[tuple[Finding, Exclusive]]:
    common: dict[tuple[Path, Exclusive], list[str]] = {}
    for claim in _common_claims(ours, theirs, root):
        common.setdefault((claim.path, claim.mark), []).append(claim.value)
    for (path, mark), values in common.items():
        hint = f"change one of them, unless {mark.unless}" if mark.unless else f"give each stack its own {mark.thing}"
        yield Finding.at(path, NOTHING, f"{join_names(values, limit=1)} used in both {stacks}", hint), mark


def _claims(section: Model, root: Model, path: Path, place: Path) -> Iterator[_Claim]:
    for name, field in type(section).model_fields.items():
        key, value = field.alias or name, getattr(section, name)
        items = _items(value, (*place, key))
        for mark in field.metadata:
            if isinstance(mark, Exclusive):
                named = mark.values(section, root) if mark.values else items.values()
                yield from (_Claim((*path, key), mark, str(it), (*place, key)) for it in named if it is not None)
        for item_place, item in items.items():
            if isinstance(item, Model):
                yield from _claims(item, root, (*path, key), item_place)


def _items(value: object, place: Path) -> dict[Path, object]:
    """Return the items of a mapping or a list, or else the value itself, by their full path."""
    if isinstance(value, dict):
        return {(*place, key): item for key, item in value.items()}
    if isinstance(value, tuple):
        return {(*place, index): item for index, item in enumerate(value)}
    return {place: value}
