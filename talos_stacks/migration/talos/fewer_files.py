"""Find the imported patch files that can be joined, so that a stack has no more of them than its source had.

The extra files hold what the other tool keeps in its own config, such as links and certificate names.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.scopes import ALL, Scope
from talos_stacks.migration.talos.topics import GENERAL, WITHOUT, Placed

_TYPES = ("controlplane", "worker")


@dataclass(frozen=True)
class Section:
    """The settings of a patch file that have the same condition."""

    scope: Scope
    settings: Sequence[Placed]


@dataclass(frozen=True)
class Join:
    """A file with its new sections, and the files that it replaces, which may include itself."""

    file: str
    sections: Sequence[Section]
    replaced: Sequence[str]


def joins_for(files: Mapping[str, Section], machines: Sequence[Machine]) -> list[Join]:
    """Return the joins that leave no more files than the source has. Return none if that is out of reach."""
    sources = {(patch.name, patch.text) for machine in machines for patch in machine.patches if patch.name}
    excess = len(files) - len(sources)
    joins = []
    for join in (*_join_links(files), *_join_general(files)):
        if excess > 0:
            joins.append(join)
            excess -= len(join.replaced) - 1
    return joins if excess <= 0 else []


def _join_links(files: Mapping[str, Section]) -> Iterator[Join]:
    """Put the links of both machine types into one file in all/, with a section for each."""
    by_name: dict[str, list[str]] = {}
    for file, section in files.items():
        if section.scope in (Scope(folder, needs_custom_links=True) for folder in (ALL, *_TYPES)):
            by_name.setdefault(file.rpartition("/")[2], []).append(file)
    for name, own in by_name.items():
        target = f"patches/{ALL}/{name}"
        if len(own) < 2 or (target in files and target not in own):
            continue
        in_all = _titles(section for section in files.values() if section.scope.folder == ALL) - {MAIN}
        in_target = _titles(files[file] for file in own if file == target)
        moved = _titles(files[file] for file in own if file != target)
        if moved.isdisjoint(in_all | in_target):  # `check` allows a document once in a file, a named one in a folder
            yield Join(target, [_in_all(files[file]) for file in sorted(own)], own)


def _has_only_deletions(section: Section) -> bool:
    """Return whether a file exists only because Talos needs its deletions apart from the new values."""
    return all(placed.makes_way for placed in section.settings)


def _titles(sections: Iterable[Section]) -> set[str]:
    titles: set[str] = set()
    for section in sections:
        titles.update(placed.setting.title for placed in section.settings)
    return titles


def _in_all(section: Section) -> Section:
    folder = section.scope.folder
    if folder == ALL:
        return section
    return replace(section, scope=replace(section.scope, folder=ALL, whole_type=folder))


def _join_general(files: Mapping[str, Section]) -> Iterator[Join]:
    """Add the settings that no file of the source has to the smallest other file of their folder."""
    extra = [file for file, section in files.items() if section.settings[0].topic in (GENERAL, WITHOUT)]
    for file in extra:
        general = files[file]
        targets = [
            other
            for other, section in files.items()
            if other not in extra and section.scope == general.scope and not _has_only_deletions(section)
        ]
        if targets and not _has_only_deletions(general):
            target = min(
                targets, key=lambda other: len(str([placed.setting.value for placed in files[other].settings]))
            )
            yield Join(target, [Section(general.scope, [*files[target].settings, *general.settings])], [target, file])
