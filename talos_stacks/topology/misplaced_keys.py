"""Find keys at the wrong depth of a cluster or foundation, and the section that each belongs in."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Path, format_path, join_names, nearest
from talos_stacks.project import PROJECT
from talos_stacks.topology.hints import current_name, key_hint, node_key_for
from talos_stacks.topology.key_tree import ANY_INDEX, KeyTree
from talos_stacks.topology.node_ranges import mapping

WRONG_DEPTH = "is at the wrong depth"
CONFIG: Path = ("config",)
"""The home of a config key. No section of a cluster has this path."""


@dataclass(frozen=True)
class Misplaced:
    """A key at ``path`` that belongs in one of the sections ``homes``."""

    path: Path
    homes: tuple[Path, ...]
    value: Any = None
    in_data: bool = False
    """Whether the key is in ``data``, where it is legitimate if a template reads it."""

    @property
    def finding(self) -> Finding:
        """The error, with the fix."""
        parent = self.path[:-1]
        if all(home == CONFIG or parent[: len(home)] == home for home in self.homes):
            fix = "indent it less"
        else:
            fix = "indent it there" if all(home[: len(parent)] == parent for home in self.homes) else "move it there"
        return wrong_depth(self.path, self.homes, fix)


def wrong_depth(path: Path, homes: Sequence[Path], fix: str) -> Finding:
    """Report a key that belongs in one of the sections ``homes``."""
    names = join_names(map(describe_section, homes), limit=4, conjunction="or")
    return Finding.at(path, NOTHING, WRONG_DEPTH, f"it belongs directly under {names}, so {fix}")


def describe_section(path: Path) -> str:
    """Format the path of a section. The cluster and the foundation get their config keys."""
    if path in ((), ("foundation",)):
        return f"{PROJECT}:{path[0] if path else 'cluster'}"
    return format_path(path).replace(f'."{ANY_INDEX}"', ANY_INDEX)


@dataclass(frozen=True)
class _Level:
    """A value of the file, with its type."""

    path: Path
    tree: KeyTree
    value: Any

    def lacks(self, key: str) -> bool:
        return key in self.tree.keys and key not in mapping(self.value)

    def could_have(self, key: str, value: object) -> bool:
        """Return whether the section lacks this key. A name in camel case is evidence enough, whatever its value."""
        return self.lacks(key) and (not key.islower() or value is None or self.tree.keys[key].resembles(value))

    def children(self) -> Iterator["_Level"]:
        return (_Level((*self.path, key), tree, item) for key, tree, item in self.tree.children(self.value))


def find_misplaced(raw: object, tree: KeyTree) -> list[Misplaced]:
    """Return the keys of a raw cluster or foundation that are at the wrong depth."""
    return list(_search([_Level((), tree, raw)]))


def with_misplaced(misplaced: Sequence[Misplaced], errors: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the errors for misplaced keys, and those of ``errors`` that do not follow from one."""

    def follows(path: Path, key: Misplaced) -> bool:
        # A key that is indented too little takes the keys that follow it out of their section too.
        absent = (key.path[-1], *mapping(key.value))
        inside = key.path[:-1] if key.value is None else key.path
        return path[: len(inside)] == inside or any(
            path == home or (path[:-1] == home and path[-1] in absent) for home in key.homes
        )

    others = (error for error in errors if not any(follows(error.location.path, key) for key in misplaced))
    return (*(key.finding for key in misplaced), *others)


def _search(levels: list[_Level]) -> Iterator[Misplaced]:
    """Search the last of ``levels``, which lead to it from the root."""
    here, found = levels[-1], set[Path]()
    for key, value in mapping(here.value).items():
        if isinstance(key, str) and key not in here.tree.keys and (homes := _homes(levels, key, value)):
            found.add((*here.path, key))
            is_data = here.path[-1:] == ("data",) and here.tree.is_free_form and homes != [CONFIG]
            yield Misplaced((*here.path, key), tuple(homes), value, is_data)
            if value is None:  # it was indented without its keys, which now follow it
                return
    for child in () if here.tree.is_free_form else here.children():
        if child.path not in found and isinstance(child.value, dict | list):
            yield from _search([*levels, child])


def _homes(levels: list[_Level], key: str, value: object) -> list[Path]:
    here = levels[-1].tree
    if key.startswith(f"{PROJECT}:"):
        return [CONFIG]
    if here.keys:
        return _homes_of_unknown_key(levels, key, value)
    if here.is_free_form:
        return _homes_of_free_key(levels, key, value)
    if here.has_names and here.entry:
        return _homes_of_name(levels, here.entry, key, value)
    entry = here.entry  # a mapping in place of a list
    return [] if entry and key in entry.keys else _above(levels, key, value)


def _above(levels: list[_Level], key: str, value: object) -> list[Path]:
    """Return the nearest enclosing section that could have a key."""
    return [level.path for level in levels[:-1] if level.could_have(key, value)][-1:]


def _below(level: _Level, key: str, value: object) -> list[Path]:
    """Return the sections in the file that are one level deeper and could have a key. List entries are no level."""
    sections = [
        section
        for child in level.children()
        for section in (child.children() if isinstance(child.value, list) else (child,))
        if section.could_have(key, value)
    ]
    return [section.path for section in [section for section in sections if section.value is None] or sections]


def _homes_of_unknown_key(levels: list[_Level], key: str, value: object) -> list[Path]:
    here = levels[-1]
    if current_name(key, here.tree.keys) or here.tree.ignores_unknown_keys:
        return []
    if "holdFor" in here.tree.keys and key_hint(key, here.tree.keys):  # rollout.timeout is not for health checks
        return []
    if homes := [*_above(levels, key, value), *_below(here, key, value)]:
        return homes
    if node_key_for(key, here.tree.keys, here.value):
        return []
    if key_hint(key, here.tree.keys) or nearest(key, here.tree.keys.keys() - here.value.keys(), cutoff=0.8):
        return []
    # The key may be a name that belongs in a mapping such as `zones`, or in an otherwise empty `data`.
    named = [level for level in (*levels[-2:-1], *here.children()) if level.tree.has_names]
    if homes := [level.path for level in named if _takes_entry(level, key, value)]:
        return homes
    if any(key in level.tree.keys for level in levels[:-1]):
        return [level.path for level in levels[:-1] if key in level.tree.keys][-1:]
    anywhere = [path for path, tree in levels[0].tree.sections_with(key) if tree.resembles(value)]
    if not key.islower():  # for example workersAtOnce, which a role only overrides
        anywhere = [path for path in anywhere if len(path) == 1] or anywhere
    return anywhere if len(anywhere) == 1 and not nearest(key, here.tree.keys) else []


def _takes_entry(level: _Level, key: str, value: object) -> bool:
    if level.tree.is_free_form:
        return level.value is None
    if level.tree.entry and (keys := level.tree.entry.keys):
        # An entry that is indented too little has the entries that followed it among its keys.
        own = {name for name, item in mapping(value).items() if name in keys or not level.tree.entry.resembles(item)}
        return 2 * len(keys.keys() & own) > len(own)
    return level.tree.accepts({key: value})


def _homes_of_name(levels: list[_Level], entry: KeyTree, key: str, value: object) -> list[Path]:
    """Return the homes of a key that is read as the name of a zone, a role, a label and so on."""
    here = levels[-1]
    homes = [*_above(levels, key, value), *(home for home in _below(here, key, value) if home[-1] != key)]
    if not homes:
        return []
    if here.tree.accepts({key: value}):  # for example the label `machineType: controlplane`
        return [] if entry.keys or key.islower() else _homes_of_free_key(levels, key, value)
    is_entry_with_errors = (
        key.islower() and mapping(value) and all(nearest(str(name), entry.keys, 0.8) for name in mapping(value))
    )
    return [] if is_entry_with_errors else homes


def _homes_of_free_key(levels: list[_Level], key: str, value: object) -> list[Path]:
    """Return the home of a key that is valid where it is, but is also a valid setting that its section lacks."""
    for level in reversed(levels[:-1]):
        if level.lacks(key) and value not in (None, {}, []):
            tree = level.tree.keys[key]
            if levels[-1].path[-1] != "data" and levels[-1].tree.is_free_form:  # Helm values may have any name
                return [level.path] if level is levels[-2] and tree.is_required else []
            is_default = tree.definition is not None and tree.definition.default == value
            is_near = level is levels[-2] or isinstance(value, dict | list)
            if is_near and not is_default and (tree.resembles(value) if tree.is_required else tree.accepts(value)):
                return [level.path]
    return []
