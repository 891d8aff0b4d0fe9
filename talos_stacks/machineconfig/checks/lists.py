"""Lists that several patches fill: Talos appends what each of them says, also to what it generates itself.

That goes for the fields that Talos knows, and for the lists in maps whose contents it hands on as they are.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.checks.node_patches import HIDDEN
from talos_stacks.machineconfig.paths import MAIN, Path, all_at, written
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machinery.structure import ListOf, MapOf, Struct, Type

_CURE = "say it in one place: Talos appends lists"
_NAMES: dict[str, tuple[str, ...]] = {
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
"""What tells the entries of a list apart, where they are more than text."""
_SETS = frozenset(("certSANs", "validSubnets", "advertisedSubnets", "listenSubnets", "extraManifests"))
"""Lists in which Talos takes what is said twice for one: it does no harm."""

_AUDIT = (MAIN, ("cluster", "apiServer", "auditPolicy"))
_KUBELET = (MAIN, ("machine", "kubelet", "extraConfig"))
_FREE = (
    _AUDIT,
    _KUBELET,
    (MAIN, ("machine", "baseRuntimeSpecOverrides")),
    (MAIN, ("machine", "kubelet", "credentialProviderConfig")),
    (MAIN, ("cluster", "apiServer", "admissionControl", "*", "configuration")),
    (MAIN, ("cluster", "apiServer", "authorizationConfig", "*", "webhook")),
    (MAIN, ("cluster", "scheduler", "config")),
    ("CRIBaseRuntimeSpecConfig", ("overrides",)),
    ("KubeAdmissionControlConfig", ("configuration",)),
    ("KubeAuthorizerConfig", ("webhook",)),
    ("KubeCredentialProviderConfig", ("configuration",)),
)
"""The free-form maps that patches merge into one, by kind. Pods and seccomp profiles stand side by side instead."""
_IN_ORDER = ("args", "command")
"""Lists in which what is said twice is meant."""
_REFUSED = ("registerWithTaints", "reservedMemory")
"""The lists in which kubelet or the API server refuses what is said twice; it passes over the rest."""


def says_each_entry_once(final: Final) -> Iterator[Finding]:
    """No list that patches append to has an entry twice, or two entries of one name, where that matters."""
    for document in final.configuration.documents:
        for path, field, items in _known_lists(document.struct, document.values, (), ""):
            names = _NAMES.get(field, ())
            for index, first in _twice(items, names):
                shown = _shown(items[index], names, (*path, *names), HIDDEN)
                place = final.place_of((*path, first), document.title)
                message = f"{shown or 'an entry'} appears twice in {field}, first in {place}"
                yield final.finding(message, _CURE, title=document.title, path=(*path, index), value=shown)


def says_each_free_entry_once(final: Final) -> Iterator[Finding]:
    """No list in a free-form map has an entry twice, or two of one name: Kubernetes refuses it and does not start."""
    for double in _free_doubles(final):
        if not double.is_passed_over:
            message = f"appears twice in {double.written}, first in {double.first(final)}"
            yield _finding(final, message, double)


def repeats_nothing_that_is_passed_over(final: Final) -> Iterator[Finding]:
    """No audit rule and no entry of kubelet's settings is repeated: the first one counts, the second does nothing."""
    for double in _free_doubles(final):
        if double.is_passed_over:
            message = f"does nothing in {double.written}, where {double.first(final)} says it already"
            yield _finding(final, message, double)


@dataclass(frozen=True)
class _Double:
    """An entry of a free-form list that is in it before, and where that list is."""

    title: str
    path: Path
    items: list[Any]
    index: int
    before: int
    is_passed_over: bool

    @property
    def written(self) -> str:
        return written(self.title, self.path)

    def first(self, final: Final) -> str:
        return final.place_of((*self.path, self.before), self.title)


def _finding(final: Final, message: str, double: _Double) -> Finding:
    shown = _shown(double.items[double.index], ("name", "schedulerName", "key"), double.path, "")
    message, path = f"{shown or f'entry {double.index}'} {message}", (*double.path, double.index)
    return final.finding(message, _CURE, title=double.title, path=path, value=shown)


def _shown(item: Any, names: Sequence[str], path: Path, hidden: str) -> str:
    """The name of an entry, or an entry that is text."""
    if isinstance(item, dict):
        item = next((item[name] for name in names if item.get(name)), "")
    text = "" if isinstance(item, list) else str(item)
    return hidden if looks_secret(path, text) else text


def _known_lists(kind: Type, value: Any, path: Path, field: str) -> Iterator[tuple[Path, str, list[Any]]]:
    """The lists that Talos appends to, but for those that it merges by a key, with the field of each."""
    if isinstance(kind, ListOf) and isinstance(value, list) and field not in _SETS:
        if not kind.key:
            yield path, field, value
        for index, item in enumerate(value):
            yield from _known_lists(kind.item, item, (*path, index), field)
    for key, item in value.items() if isinstance(value, dict) else ():
        if isinstance(kind, MapOf):
            yield from _known_lists(kind.item, item, (*path, key), field)
        elif isinstance(kind, Struct) and key in kind.by_name:
            yield from _known_lists(kind.by_name[key].type, item, (*path, key), key)


def _free_doubles(final: Final) -> Iterator[_Double]:
    for kind, root in _FREE:
        for title, path, free in final.all_at(*root, kinds=(kind,)):
            for below, items in _free_lists(free):
                field, place = str((*path, *below)[-1]), (*path, *below)
                is_passed_over = (kind, root) == _AUDIT or ((kind, root) == _KUBELET and below[0] not in _REFUSED)
                for index, first in _twice(items, _NAMES.get(field, ("name",))) if field not in _IN_ORDER else ():
                    yield _Double(title, place, items, index, first, is_passed_over)


def _free_lists(value: Any) -> Iterator[tuple[Path, list[Any]]]:
    if isinstance(value, list):
        yield (), value
    for part, item in all_at(value, "*"):
        yield from (((*part, *path), items) for path, items in _free_lists(item))


def _twice(items: list[Any], names: Sequence[str]) -> Iterator[tuple[int, int]]:
    first: dict[str, int] = {}
    for index, item in enumerate(items):
        named = isinstance(item, dict) and any(item.get(name) for name in names)
        same = repr([item.get(name) for name in names] if named else _ordered(item))
        if same in first:
            yield index, first[same]
        first.setdefault(same, index)


def _ordered(value: Any) -> Any:
    """A value in which the order of keys does not count."""
    if isinstance(value, dict):
        return sorted((str(key), repr(_ordered(item))) for key, item in value.items())
    return [_ordered(item) for item in value] if isinstance(value, list) else value
