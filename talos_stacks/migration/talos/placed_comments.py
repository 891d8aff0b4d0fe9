"""Put the comments of the project's patches next to their settings in a new document."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machinery.yaml.spans import Comments
from talos_stacks.migration.talos.source_patches import SourceDocument
from talos_stacks.migration.talos.topics import Placed


def comments_for(
    values: Any, settings: Sequence[Placed], used: set[tuple[SourceDocument, Path]]
) -> dict[Path, Comments]:
    """Return the comments for the document ``values``, which has ``settings``. Each one is added to ``used``."""
    found: dict[Path, Comments] = {}
    for source in dict.fromkeys(placed.source for placed in settings if placed.source):
        paths = source.paths_in(values)
        own = [placed for placed in settings if placed.source is source]
        foreign = [placed.setting.path for placed in settings if placed.source is not source]
        for path, comments in source.comments.items():
            subject = source.subject_of(path)
            carriers = [placed for placed in own if _overlap(placed.setting.path, subject)]
            if not carriers and source.patch.level == "node" and len(path) == 1:  # it may be about the node
                carriers = own
                subject = path
            if path not in paths or (source, path) in used or not carriers:
                continue
            if any(other is None or comments not in other.comments.values() for other in carriers[0].sources):
                continue  # it may be about only one of the nodes
            used.add((source, path))
            target = paths[_narrowed(path, subject, carriers[0].setting.path, foreign) if subject in paths else path]
            old = found.get(target, Comments())
            above = (*old.above, *comments.above, *([comments.beside] if old.beside else []))
            below = (*comments.below, *old.below)
            found[target] = replace(old, above=above, beside=old.beside or comments.beside, below=below)
    return found


def _overlap(first: Path, second: Path) -> bool:
    return all(a == b for a, b in zip(first, second, strict=False))


def _narrowed(path: Path, subject: Path, setting: Path, foreign: Sequence[Path]) -> Path:
    """Move a comment from a section toward its subject, until no setting from elsewhere is below it."""
    if not _overlap(path, subject):  # it is above the document's kind
        if not foreign:
            return path
        path = subject[:1]
    while len(path) < min(len(subject), len(setting)) and any(_overlap(path, other) for other in foreign):
        path = subject[: len(path) + 1]
    return path
