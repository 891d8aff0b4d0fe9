"""Find keys that are indented out of the cluster or the foundation, and keys whose indentation breaks the YAML."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import islice, pairwise
from typing import Any

from talos_stacks.findings import NOTHING, Finding, Location, Path, plural
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.project import PROJECT
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.stackfile.syntax import EXTENDS, KEYS, PARTS, Reader, short_key
lazy from talos_stacks.topology.hints import CONFIG, WRONG_DEPTH, describe_section, find_misplaced, wrong_depth
lazy from talos_stacks.topology.introspection import KeyTree, key_tree
lazy from talos_stacks.topology.loader import cluster_keys
lazy from talos_stacks.topology.platforms.scaleway.foundation import FoundationRoot

_KEY = re.compile(r" *(?:- +)*[\w\"'][^#]*?:(?: |$)| *- ")
_MAX_CHILDREN = 24
_MAX_LINES = 40_000
"""How many lines the search for the cause of a syntax error may parse, in all attempts together."""


def keys_outside_parts(file: str, root: Entry, is_read: Callable[[str], bool]) -> list[Finding]:
    """Report misplaced keys at the top of a file and in ``config``. Raises ConfigError.

    ``is_read`` returns whether a patch or the user's own program reads a config key, which makes it legitimate.
    """
    config = root.get("config")
    entries = {_name(entry): entry for entry in config.keys} if config else {}
    parts = {name: Reader().value(entries[name]) for name in PARTS if name in entries}
    found = [(entry, _top_level_error(entry, parts)) for entry in root.keys if entry.path[-1] not in KEYS]
    for name, entry in entries.items():
        if name not in PARTS:
            error = _config_key_error(entry, parts)
            found.append((entry, None if error is None or is_read(name) else error))
            found += [(child, _nested_error(entry, child, parts)) for child in entry.keys]
    return [_at_line(error, file, entry.line) for entry, error in found if error]


def _name(entry: Entry) -> str:
    return short_key(entry.path[-1])


def _at_line(finding: Finding, file: str, line: int) -> Finding:
    return replace(finding, location=Location(file, line, finding.location.path))


def _top_level_error(entry: Entry, parts: Mapping[str, Any]) -> Finding | None:
    key = str(entry.path[-1])
    is_config = ":" in key or key in PARTS or entry.get("secure") is not None
    homes = [CONFIG] if is_config else _homes(key, Reader().value(entry), parts)
    return wrong_depth((key,), homes, "indent it there") if homes else None


def _config_key_error(entry: Entry, parts: Mapping[str, Any]) -> Finding | None:
    written, key, value = str(entry.path[-1]), _name(entry), Reader().value(entry)
    if written in KEYS and (written != "environment" or isinstance(value, list)):
        return Finding.at((written,), NOTHING, WRONG_DEPTH, "it belongs at the top of the file, so do not indent it")
    # `pulumi config set` writes secrets and single values with a prefix. They are not the result of indentation.
    if "secure" in mapping(value) or (key not in (written, EXTENDS) and not isinstance(value, dict | list)):
        return None
    homes = _homes(key, value, parts) or _homes_of_entry(key, value, mapping(parts.get("cluster")))
    return wrong_depth((written,), homes, "indent it there") if homes else None


def _nested_error(parent: Entry, child: Entry, parts: Mapping[str, Any]) -> Finding | None:
    """Report a key that ended up inside another config key, such as a secret."""
    key = str(child.path[-1])
    if key in (f"{PROJECT}:{part}" for part in PARTS):
        return wrong_depth((key,), [CONFIG], "indent it less")
    homes = _homes(key, Reader().value(child), parts) if key != "secure" and parent.get("secure") else []
    return wrong_depth((key,), homes, "move it there") if homes else None


def _trees(parts: Mapping[str, Any]) -> Iterator[tuple[Path, KeyTree, Any]]:
    if "cluster" in parts:
        yield (), cluster_keys(parts["cluster"]), parts["cluster"]
    if "foundation" in parts:
        yield ("foundation",), key_tree(FoundationRoot).keys["foundation"], parts["foundation"]


def _homes(key: str, value: object, parts: Mapping[str, Any]) -> list[Path]:
    """Return the outermost sections of the file's cluster and foundation that have a key like this one."""
    homes = [
        (len(path), (*prefix, *path))
        for prefix, root, raw in _trees(parts)
        for path, tree in root.sections_with(key)
        if (not key.islower() if path else key not in mapping(raw) or isinstance(value, dict | list))
        and (tree.resembles(value) if not path and (tree.keys or tree.is_required) else _fits(tree, value))
    ]
    return [home for depth, home in homes if depth == min(homes)[0]]


def _homes_of_entry(name: str, value: object, cluster: Mapping[str, Any]) -> list[Path]:
    """Return the cluster's mappings, such as ``roles``, whose entries have the first key of a value."""
    first = next(iter(mapping(value)), "")
    return [
        (key,)
        for key, tree, _ in cluster_keys(cluster).children(cluster)
        if ":" not in name and tree.has_names and tree.entry and first in tree.entry.keys
        if tree.entry.keys[first].accepts(mapping(value)[first])
    ]


def _fits(tree: KeyTree, value: object) -> bool:
    """Return whether a value is valid, or is a mapping that has a valid entry beside the keys that followed it."""
    return tree.accepts(value) or (tree.has_names and any(tree.accepts({k: v}) for k, v in mapping(value).items()))


def misindented_key(file: str, text: str, line: int) -> Finding | None:
    """Explain a syntax error or a duplicate key, if indenting one key differently puts all keys in place."""
    rows = text.split("\n")
    keys = [index for index, row in enumerate(rows[:line]) if _KEY.match(row)]
    # The error is at the misindented key, or at a later line that it took out of its section.
    above = [(index, _indent(rows[index]) + rows[index].lstrip().startswith("- ")) for index in keys[:-1]]
    parents = [index for index, depth in above if all(depth < other for later, other in above if later > index)]
    twins = [index for index in keys[:-1] if rows[index].partition(":")[0] == rows[keys[-1]].partition(":")[0]]
    steps = {index: _indent(rows[index]) - _indent(rows[before]) for before, index in pairwise(keys)}
    usual = next(iter(steps.values()), 0) or 2
    too_deep = [index for index in parents if steps.get(index, 0) > usual]
    attempts = (
        (index, shift, repaired)
        for index in dict.fromkeys([*reversed(too_deep), *keys[-1:], *reversed(parents), *twins[-1:]])
        for shift in (-2, 2, -1, 1, -4, 4)
        if shift < 0 or steps.get(index) != usual  # a first child is deep enough
        for repaired in _shifted(rows, index, shift)
    )
    for index, shift, repaired in islice(attempts, _MAX_LINES // len(rows)):
        if path := _path_if_well_placed(file, repaired, index + 1):
            spaces = f"{plural(abs(shift), 'space')} {'more' if shift > 0 else 'less'}"
            hint = f"it belongs {_describe_parent(path)}, so indent it {spaces}"
            return _at_line(Finding.at(_in_part(path) or path[-1:], NOTHING, WRONG_DEPTH, hint), file, index + 1)
    return None


def _indent(row: str) -> int:
    return len(row) - len(row.lstrip(" "))


def _shifted(rows: list[str], index: int, shift: int) -> Iterator[str]:
    """Yield the text with one line shifted, and then with the lines below it, one more child at a time."""
    indent = _indent(rows[index])
    if indent + shift < 0:
        return
    ends = [index + 1]
    for end, row in enumerate(rows[index + 1 :], index + 1):
        if row.strip() and not row.lstrip().startswith("#"):
            is_item = _indent(row) == indent and row.lstrip().startswith("- ") and "- " not in rows[index][: indent + 2]
            is_child = _indent(row) > indent or is_item
            ends += [end] if not is_child or _indent(row) == indent + max(shift, 0) else []
            if not is_child:
                break
    else:
        ends.append(len(rows))
    for end in list(dict.fromkeys(ends))[:_MAX_CHILDREN]:
        moved = (" " * (_indent(row) + shift) + row.lstrip(" ") for row in rows[index:end])
        yield "\n".join([*rows[:index], *moved, *rows[end:]])


def _path_if_well_placed(file: str, text: str, line: int) -> Path:
    """Return the path of the key on a line, or nothing if the text is invalid or has a misplaced key."""
    with suppress(ConfigError):
        for root in parse_entries(text)[:1]:
            config = mapping(mapping(Reader().value(root)).get("config"))
            parts = {key.removeprefix(f"{PROJECT}:"): value for key, value in config.items()}
            is_misplaced = any(not tree.knows_keys(raw) or find_misplaced(raw, tree) for _, tree, raw in _trees(parts))
            if (
                parts.keys() & PARTS
                and {entry.path[-1] for entry in root.keys} <= set(KEYS)
                and not is_misplaced
                and not keys_outside_parts(file, root, lambda _: False)
            ):
                return next((entry.path for entry in root.walk() if entry.line == line and entry.path), ())
    return ()


def _in_part(path: Path) -> Path | None:
    """Convert a path from the top of the file to that of a finding. Return None if it is outside of the parts."""
    part = PARTS.get(str(path[1]).removeprefix(f"{PROJECT}:")) if len(path) > 1 else None
    return None if part is None else (*part, *path[2:])


def _describe_parent(path: Path) -> str:
    if len(path) == 1:
        return "at the top of the file"
    section = _in_part(path[:-1])
    return f"directly under {path[-2] if section is None else describe_section(section)}"
