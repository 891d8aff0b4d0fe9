"""Find what two stacks both claim outside their clusters. The models mark such keys as ``Exclusive``."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from talos_stacks.findings import NOTHING, Finding, Path, format_path, join_names
from talos_stacks.topology.model import Exclusive, Model
from talos_stacks.topology.platforms.scaleway.foundation import Foundation
from talos_stacks.topology.topology import Topology

SHARED_WITH_STACK = "shared-with-stack"
"""The id of the findings about something that is certainly the same in both stacks."""


@dataclass(frozen=True)
class _Claim:
    path: Path
    """The key, without list indexes and names."""
    mark: Exclusive
    value: str


def duplicate_claims(ours: Topology, theirs: Topology) -> Iterator[Finding]:
    """Report what two stacks claim, at the keys of ``ours``. A waiver in either of them accepts what is certain."""
    waived = {waiver.path for waiver in (*ours.waivers, *theirs.waivers) if waiver.check == SHARED_WITH_STACK}
    for finding, mark in _shared(ours, theirs, f"{ours.stack} and {theirs.stack}"):
        if mark.unless:
            yield finding
        elif not waived & {None, format_path(finding.location.path)}:
            yield replace(finding, check=SHARED_WITH_STACK)


def duplicate_foundation_claims(ours: Foundation, theirs: Foundation, stacks: str) -> Iterator[Finding]:
    """Report what the foundations of two stacks claim. ``stacks`` has their names."""
    return (finding for finding, _ in _shared(ours, theirs, stacks, ("foundation",)))


def _shared(ours: Model, theirs: Model, stacks: str, root: Path = ()) -> Iterator[tuple[Finding, Exclusive]]:
    taken = {(claim.mark.thing, claim.value) for claim in _claims(theirs, theirs, root)}
    common: dict[tuple[Path, Exclusive], list[str]] = {}
    for claim in _claims(ours, ours, root):
        if (claim.mark.thing, claim.value) in taken:
            common.setdefault((claim.path, claim.mark), []).append(claim.value)
    for (path, mark), values in common.items():
        hint = f"change one of them, unless {mark.unless}" if mark.unless else f"give each stack its own {mark.thing}"
        yield Finding.at(path, NOTHING, f"{join_names(values, limit=1)} used in both {stacks}", hint), mark


def _claims(section: Model, root: Model, path: Path) -> Iterator[_Claim]:
    for name, field in type(section).model_fields.items():
        here, value = (*path, field.alias or name), getattr(section, name)
        items = value.values() if isinstance(value, dict) else value if isinstance(value, tuple) else [value]
        for mark in field.metadata:
            if isinstance(mark, Exclusive):
                named = mark.values(section, root) if mark.values else items
                yield from (_Claim(here, mark, str(item)) for item in named if item is not None)
        for item in items:
            if isinstance(item, Model):
                yield from _claims(item, root, here)
