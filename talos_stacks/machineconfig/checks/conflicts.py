"""Reject two files that contradict each other, where only the alphabet would decide which one takes effect."""

import math
from collections.abc import Hashable, Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from itertools import combinations, groupby

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.manifests import inline_manifests
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart, parts_of
from talos_stacks.machineconfig.kubernetes_secrets import listed_objects
from talos_stacks.machineconfig.layers import MANIFESTS, is_imported_patch, merge_order
from talos_stacks.machineconfig.model import PATCH, Entry, Patch, parse
from talos_stacks.machineconfig.paths import format_config_path
from talos_stacks.machineconfig.placeholder import child_type_of
from talos_stacks.machinery.contract import generator_release
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, ListOf, MapOf, Release, Struct, Type
from talos_stacks.machinery.yaml.booleans import parse_boolean

PATCH_CONFLICT = "patch-conflict"
OBJECT_CONFLICT = "object-conflict"

_Key = tuple[Hashable, ...]
"""A document's name and a path in it. An entry of a list is named by the value on which Talos merges it."""
_Setting = tuple[PatchPart, Entry]


def check_patch_conflicts(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject two files of one directory that set a key differently, unless different numbers order them."""
    topology = node_patches.topology
    release = generator_release(topology.versions.contract, str(node_patches.talos))
    own = (patch for patch in node_patches.patches if not (patch.is_built_in or patch.source.startswith(MANIFESTS)))
    for _, patches in groupby(own, key=lambda patch: patch.source.rpartition("/")[0]):
        for (loser, lost), (winner, entry) in _conflicts(tuple(patches), release):
            are_imported = {is_imported_patch(topology, part.patch.source) for part in (loser, winner)}
            if winner.document.name and len(are_imported) == 1:  # see document-twice
                continue
            key = format_config_path(winner.document.qualified_name, entry.path)
            message = f"{key} has another value in {loser.patch.file}, and no number orders the two files"
            hint = f"remove it here or at {loser.location_of(lost)}, or start the names with different numbers"
            yield node_patches.finding(winner, entry, message, hint)


@lru_cache(maxsize=128)  # most directories are the same for most nodes
def _conflicts(patches: tuple[Patch, ...], release: Release) -> list[tuple[_Setting, _Setting]]:
    """Return the overridden and the overriding value of each conflict between the patches of one directory."""
    conflicts = []
    numbered = [(merge_order(patch.source)[0], patch) for patch in patches]
    for (first_number, first), (second_number, second) in combinations(numbered, 2):
        if first.source != second.source and second_number in (first_number, math.inf):
            earlier, later = _settings(first, release), _settings(second, release)
            for key in filter(earlier.__contains__, later):
                if _content(earlier[key][1]) != _content(later[key][1]):
                    conflicts.append((earlier[key], later[key]))
    return conflicts


@lru_cache(maxsize=512)
def _settings(patch: Patch, release: Release) -> dict[_Key, _Setting]:
    """Return the values with which a patch would override those of an earlier one."""
    settings: dict[_Key, _Setting] = {}
    for part in parts_of(patch):
        document = part.document
        if document.is_mapping:
            kind = DOCUMENTS.get(document.kind) if document.kind else V1ALPHA1
            values = _overriding((document.qualified_name,), document.root, kind, release)
        else:
            values = _of_json_patch(document.root)
        settings |= {key: (part, entry) for key, entry in values}
    return settings


def _overriding(key: _Key, entry: Entry, kind: Type | None, release: Release) -> Iterator[tuple[_Key, Entry]]:
    """Follow Talos's merge: an empty value and a list that is appended override nothing. A deletion sets nothing."""
    if entry.is_empty or entry.get(PATCH) is not None:
        return
    if entry.text:
        yield key, entry
    for child in entry.keys:
        name = child.path[-1]
        field = kind.at(release).get(str(name)) if isinstance(kind, Struct) else None
        replaces = field.replaces if field else isinstance(kind, MapOf) and kind.overrides
        if replaces and not child.is_empty and child.get(PATCH) is None:
            yield (*key, name), child
        else:
            yield from _overriding((*key, name), child, field.type if field else child_type_of(kind, name), release)
    if isinstance(kind, ListOf) and kind.key:
        for item in entry.retained_items:
            identity = next((_content(value) for name in kind.key.split("|") if (value := item.get(name))), None)
            if kind.replaces:
                yield (*key, identity), item
            else:
                yield from _overriding((*key, identity), item, kind.item, release)


def _of_json_patch(root: Entry) -> Iterator[tuple[_Key, Entry]]:
    """An operation that adds an entry to a list overrides nothing."""
    for operation in root.items:
        action, pointer, value = (operation.get(key) for key in ("op", "path", "value"))
        if action and pointer and value and action.text in ("add", "replace"):
            steps = [step.replace("~1", "/").replace("~0", "~") for step in pointer.text.strip("/").split("/")]
            if action.text == "replace" or not (steps[-1] == "-" or steps[-1].isdigit()):
                yield ("v1alpha1", *steps), value


def _content(entry: Entry) -> Hashable:
    """Return a value without its spelling: the order of keys, quotes, and the choice of word for a boolean."""
    if entry.keys:
        return frozenset((child.path[-1], _content(child)) for child in entry.keys)
    if entry.items:
        return tuple(map(_content, entry.items))
    boolean = parse_boolean(entry.text)
    return entry.text if boolean is None else boolean


def check_object_conflicts(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a Kubernetes object that two manifest files define differently."""
    if not node_patches.node.is_controlplane:
        return
    by_name = {name.text: (part, text) for part, name, text in inline_manifests(node_patches)}
    manifests = [(part, text) for part, text in by_name.values() if not part.patch.is_built_in]
    for title, first, second in conflicting_objects(text.text for _, text in manifests):
        (other, _), (part, text) = manifests[first], manifests[second]
        if other.patch.source != part.patch.source:
            hint = f"only one of them takes effect; merge it with the one in {other.patch.file}"
            finding = node_patches.finding(part, text, object_conflict_message(title), hint)
            yield replace(finding, value=title)


def object_conflict_message(title: str) -> str:
    """Return the message of a conflict. It names no file, so that a deployed config gives the same one."""
    return f"{title} is defined twice, with different contents"


def conflicting_objects(manifests: Iterable[str]) -> Iterator[tuple[str, int, int]]:
    """Yield the title of each object that a later manifest defines differently, and the indexes of both manifests."""
    earlier: dict[tuple[str, str], tuple[int, Entry]] = {}
    for index, manifest in enumerate(manifests):
        for (group, title), item in _objects(manifest).items():
            if (other := earlier.get((group, title))) and _content(other[1]) != _content(item):
                yield title, other[0], index
            earlier[group, title] = index, item


@lru_cache(maxsize=128)
def _objects(manifest: str) -> dict[tuple[str, str], Entry]:
    """Return the objects of a manifest by API group and title."""
    try:
        items = [item for document in parse(manifest) for item in listed_objects(document.root)]
    except ConfigError:  # the manifest check reports this
        return {}
    objects = {}
    for item in items:
        paths = (("apiVersion",), ("kind",), ("metadata", "namespace"), ("metadata", "name"))
        version, kind, namespace, name = (value.text if (value := item.get(*path)) else "" for path in paths)
        if name:
            qualified = name if namespace in ("", "default") else f"{namespace}/{name}"
            objects[version.rpartition("/")[0], f"{kind} {qualified}"] = item
    return objects
