"""Check for duplicate list entries. Talos appends the lists in each patch, also to the lists that it generates.

This applies both to Talos's own fields and to lists inside free-form maps that Talos passes through unchanged.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.core.trees import once_per_object
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.node_patches import HIDDEN
from talos_stacks.machineconfig.checks.waivers import has_wide_waiver
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN, Path, all_at, format_config_path
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machineconfig.user_files import CRI_PART
from talos_stacks.machinery.structure import ListOf, MapOf, Scalar, Struct, Type

_HINT = "set it in one place only: Talos appends lists"
_IDENTITY_KEYS: dict[str, tuple[str, ...]] = {
    "inlineManifests": ("name",),
    "extraMounts": ("destination",),
    "files": ("path",),
    "modules": ("name",),
    "disks": ("device",),
    "extensions": ("image",),
    "extraVolumes": ("mountPath",),
    "authorizationConfig": ("name",),
    "seccompProfiles": ("name",),
    "destinations": ("endpoint",),
    "nameservers": ("address",),
    "endpoints": ("url",),
    "configFiles": ("mountPath",),
    "profiles": ("schedulerName",),
    "registerWithTaints": ("key", "effect"),
    "reservedMemory": ("numaNode",),
    "matchConditions": ("expression",),
    "rlimits": ("type",),
}
"""The keys that identify an entry, for lists of maps."""
_SETS = frozenset(("certSANs", "validSubnets", "advertisedSubnets", "listenSubnets", "extraManifests"))
"""Lists that Talos deduplicates, so repeated entries are harmless."""

_AUDIT = ("cluster", "apiServer", "auditPolicy")
_KUBELET = ("machine", "kubelet", "extraConfig")
_FREE_FORM_MAPS = (
    _AUDIT,
    _KUBELET,
    ("machine", "baseRuntimeSpecOverrides"),
    ("machine", "kubelet", "credentialProviderConfig"),
    ("cluster", "apiServer", "admissionControl", "*", "configuration"),
    ("cluster", "apiServer", "authorizationConfig", "*", "webhook"),
    ("cluster", "scheduler", "config"),
)
"""Free-form maps that are merged across patches. Pods and seccomp profiles are appended instead."""
_MANIFESTS = ("cluster", "inlineManifests")
"""Talos adds an entry to this list for each document. A kernel module's document, in contrast, overrides its entry."""
_REPEATS_ALLOWED = ("args", "command", "entrypoint")
"""Lists in which repeated entries are intentional."""
_STRICT_KUBELET_LISTS = ("registerWithTaints", "reservedMemory")
"""Kubelet lists in which a duplicate is an error. The kubelet ignores duplicates in its other lists."""


def check_list_duplicates(final: FinalConfig) -> Iterator[Finding]:
    """Reject a duplicate entry or name in a list that patches append to, unless Talos deduplicates the list."""
    yield from _names_in_both_forms(final)
    for document in final.configuration.documents:
        for path, field, items in _lists_with_duplicates(document.struct, document.values, path=(), field=""):
            names = _IDENTITY_KEYS.get(field, ())
            for index, first in _duplicate_indexes(items, names):
                if _may_repeat(field, items, index) and not has_wide_waiver(
                    final.topology, "list-doubles", final.node.name
                ):
                    continue
                shown = _entry_label(items[index], names, (*path, *names), HIDDEN)
                source = final.source_of((*path, first), document.title)
                message = f"{shown or 'an entry'} appears twice in {field}, first in {source}"
                yield final.finding(message, _HINT, title=document.title, path=(*path, index), value=shown)


def _names_in_both_forms(final: FinalConfig) -> Iterator[Finding]:
    """Report a document that has the name of an entry of its v1alpha1 list, such as a manifest from a folder."""
    names = list(final.all_at(*_MANIFESTS, "*", "name"))
    in_list = {name: path for title, path, name in names if title == MAIN}
    for title, path, name in names:
        if title != MAIN and name in in_list:
            message = f"{name} appears twice in {_MANIFESTS[-1]}, also in {final.source_of(in_list[name], MAIN)}"
            yield final.finding(message, "rename or remove one of them", title=title, path=path, value=name)


def _may_repeat(field: str, items: list[Any], index: int) -> bool:
    """Return whether an entry is a word of a command line, or appends something new to a file."""
    item = items[index]
    if field == "files":
        if item.get("path") == CRI_PART:  # Talos turns it into one resource, so a second entry fails the boot.
            return False
        return item.get("op") == "append" and item not in items[:index]
    if field == "extraArgs":  # Flannel's, in which the value of a repeated flag may be the next entry
        is_flag = str(item).startswith("-") and "=" not in item
        return is_flag and items[index + 1 :] != [] and not str(items[index + 1]).startswith("-")
    return field in _REPEATS_ALLOWED


def check_free_form_duplicates(final: FinalConfig) -> Iterator[Finding]:
    """Reject a duplicate entry or name in a list inside a free-form map, because the component does not start."""
    for duplicate in _free_form_duplicates(final):
        if not duplicate.is_ignored:
            message = f"appears twice in {duplicate.list_path}, first in {duplicate.first(final)}"
            yield _finding(final, message, duplicate)


def check_ignored_duplicates(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a repeated audit rule or kubelet list entry, because only the first one takes effect."""
    for duplicate in _free_form_duplicates(final):
        if duplicate.is_ignored:
            message = f"has no effect in {duplicate.list_path}, because {duplicate.first(final)} already sets it"
            yield _finding(final, message, duplicate)


@dataclass(frozen=True)
class _Duplicate:
    """A repeated entry of a free-form list, and the location of that list."""

    title: str
    path: Path
    items: list[Any]
    index: int
    first_index: int
    is_ignored: bool

    @property
    def list_path(self) -> str:
        return format_config_path(self.title, self.path)

    def first(self, final: FinalConfig) -> str:
        return final.source_of((*self.path, self.first_index), self.title)


def _finding(final: FinalConfig, message: str, duplicate: _Duplicate) -> Finding:
    shown = _entry_label(duplicate.items[duplicate.index], ("name", "schedulerName", "key"), duplicate.path, "")
    message, path = f"{shown or f'entry {duplicate.index}'} {message}", (*duplicate.path, duplicate.index)
    return final.finding(message, _HINT, title=duplicate.title, path=path, value=shown)


def _entry_label(item: Any, names: Sequence[str], path: Path, hidden: str) -> str:
    """Return the name of a map entry, or the text of a scalar entry."""
    if isinstance(item, dict):
        item = next((item[name] for name in names if item.get(name)), "")
    text = "" if isinstance(item, list) else str(item)
    return hidden if looks_secret(path, text) else text


@once_per_object
def _lists_with_duplicates(kind: Type, value: Any, *, path: Path, field: str) -> Sequence[tuple[Path, str, list[Any]]]:
    """Return the path, field name and items of each list with duplicates, unless Talos merges that list by key."""
    lists: list[tuple[Path, str, list[Any]]] = []
    children: list[tuple[str | int, Type, str]] = []
    if isinstance(kind, ListOf) and isinstance(value, list) and field not in _SETS:
        if not kind.key and len(value) > 1 and any(_duplicate_indexes(value, _IDENTITY_KEYS.get(field, ()))):
            lists.append((path, field, value))
        children = [(index, kind.item, field) for index in range(len(value))]
    elif isinstance(kind, MapOf) and isinstance(value, dict):
        children = [(key, kind.item, field) for key in value]
    elif isinstance(kind, Struct) and isinstance(value, dict):
        children = [(key, kind.by_name[key].type, key) for key in value if key in kind.by_name]
    for part, child, name in children:
        if not isinstance(child, Scalar):
            lists += _lists_with_duplicates(child, value[part], path=(*path, part), field=name)
    return lists


def _free_form_duplicates(final: FinalConfig) -> Iterator[_Duplicate]:
    for root in _FREE_FORM_MAPS:
        for title, path, free in final.all_at(*root):
            for below, items in _free_lists(free):
                field, full_path = str((*path, *below)[-1]), (*path, *below)
                is_ignored = root == _AUDIT or (root == _KUBELET and below[0] not in _STRICT_KUBELET_LISTS)
                if field in _REPEATS_ALLOWED:
                    continue
                for index, first in _duplicate_indexes(items, _IDENTITY_KEYS.get(field, ("name",))):
                    yield _Duplicate(title, full_path, items, index, first, is_ignored)


def _free_lists(value: Any) -> Iterator[tuple[Path, list[Any]]]:
    if isinstance(value, list):
        yield (), value
    for part, item in all_at(value, "*"):
        yield from (((*part, *path), items) for path, items in _free_lists(item))


def _duplicate_indexes(items: list[Any], names: Sequence[str]) -> Iterator[tuple[int, int]]:
    first: dict[str, int] = {}
    for index, item in enumerate(items):
        named = isinstance(item, dict) and any(item.get(name) for name in names)
        identity = repr([item.get(name) for name in names] if named else _canonical(item))
        if identity in first:
            yield index, first[identity]
        first.setdefault(identity, index)


def _canonical(value: Any) -> Any:
    """Return a form of ``value`` that ignores key order."""
    if isinstance(value, dict):
        return sorted((str(key), repr(_canonical(item))) for key, item in value.items())
    return [_canonical(item) for item in value] if isinstance(value, list) else value
