"""Derive the patches that turn one machine config into another, and take them apart into settings."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.link_settings import INTERFACES, LINK_KINDS
from talos_stacks.machineconfig.paths import MAIN, Documents, kind_of, type_at
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import is_machine_secret
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.fields import FIELD_MAPPINGS, v1alpha1_field_of
from talos_stacks.machinery.moved_fields import OPTIONAL_KINDS
from talos_stacks.machinery.patches import apply_patches, read_patch
from talos_stacks.machinery.structure import Field, ListOf, Struct
from talos_stacks.machinery.yaml.emit import dump

DELETE = {"$patch": "delete"}
_IDENTITY_KEYS = ("apiVersion", "kind", "name")
DISKS = frozenset({("machine", "install", "disk"), ("machine", "install", "diskSelector")})
REPLACED_MAPS = frozenset({("cluster", "apiServer", "auditPolicy")})
"""Maps that a patch replaces rather than merges."""
_SPLIT_KINDS = (
    *("KubeNodeConfig", "KubeletConfig", "KubeAPIServerConfig", "KubeControllerManagerConfig", "KubeSchedulerConfig"),
    *("EtcdMemberConfig", "ResolverConfig", "SysctlConfig", "SysfsConfig"),
)
"""The documents with independent settings, which are shared and put into files one by one."""
_MERGED_KINDS = frozenset(
    (
        *("VolumeConfig", "TimeSyncConfig", "EnvironmentConfig", *_SPLIT_KINDS),
        *(mapping.kind for mapping in FIELD_MAPPINGS if mapping.kind not in OPTIONAL_KINDS),
    )
)
"""The documents that hold values from the stack file or machine secrets. A patch changes them field by field."""
ORDERED_KINDS = ("KubeAuthorizerConfig", "KubeAdmissionControlConfig")
"""The generated documents whose order matters. They are replaced and shared all together."""
_REPLACED_KINDS = frozenset((*ORDERED_KINDS, *OPTIONAL_KINDS, *LINK_KINDS, "HostnameConfig"))
"""The documents that a patch has in full, so that they do not depend on what the stack file generates."""
APPENDED_LISTS = (
    *(("machine", *path.split(".")) for path in ("files", "pods", "kernel.modules", "kubelet.extraMounts")),
    ("machine", "udev", "rules"),
    ("cluster", "inlineManifests"),
    ("cluster", "extraManifests"),
)
"""The lists to which Talos appends the entries of each patch, so that several files can contribute to them."""


@dataclass(frozen=True)
class Difference:
    """Two patches, keyed by document. One document cannot both delete a value and set it again."""

    removed: Documents = field(default_factory=dict, repr=False)
    added: Documents = field(default_factory=dict, repr=False)


def difference(old: Documents, new: Documents, ignored: Collection[Path] = ()) -> Difference:
    """Return the patches that turn ``old`` into ``new``, except for differing machine secrets and ``ignored``."""
    removed, added = _Differ(MAIN, ignored).maps(old.get(MAIN) or {}, new.get(MAIN) or {}, ())
    removals: dict[str, Any] = {MAIN: removed} if removed else {}
    additions: dict[str, Any] = {MAIN: added} if added else {}
    reordered = [kind for kind in ORDERED_KINDS if _of_kind(old, kind) != _of_kind(new, kind)]
    for title in dict.fromkeys((*new, *old)):
        if title == MAIN or (old.get(title) == new.get(title) and kind_of(title) not in reordered):
            continue
        removal, addition = _diff_document(old.get(title), new.get(title))
        removals |= {title: removal} if removal else {}
        additions |= {title: addition} if addition else {}
    return Difference(removals, additions)


def _of_kind(documents: Documents, kind: str) -> list[Any]:
    return [values for title, values in documents.items() if kind_of(title) == kind]


def _diff_document(old: Mapping[str, Any] | None, new: Mapping[str, Any] | None) -> tuple[Any, Any]:
    """Return the two patches for a document with a kind. Each is None if it is not needed."""
    if old is None:
        return None, new
    header = {key: old[key] for key in _IDENTITY_KEYS if key in old}
    kind = old["kind"]
    if new is not None and (kind in _MERGED_KINDS or kind not in _REPLACED_KINDS):
        removal, changes = (header | patch if patch else None for patch in _Differ(kind).maps(old, new, ()))
        for addition in (changes, new):  # Talos clears a size or an expression that a patch does not repeat
            patches = [patch for patch in (removal, addition) if patch]
            if (kind in _MERGED_KINDS or not removal) and _results_in(old, patches, new):
                return removal, addition
    return header | DELETE, new


def _results_in(old: Mapping[str, Any], patches: Sequence[Mapping[str, Any]], new: Mapping[str, Any]) -> bool:
    """Return whether patches turn one document into another. Talos cannot merge or delete every field."""
    try:
        before, after = (parse_configuration(dump([values])) for values in (old, new))
        steps = [read_patch(dump([patch]), before.release) for patch in patches]
        merged = apply_patches(list(before.documents), steps, before.release)
    except ConfigError:
        return False
    return [document.encode(after.release) for document in merged] == [after.documents[0].encode(after.release)]


@dataclass(frozen=True)
class _Differ:
    """Compares the values of one document. It deletes as little as it can, so that other patches keep their effect."""

    title: str
    ignored: Collection[Path] = ()

    def maps(self, old: Mapping[str, Any], new: Mapping[str, Any], path: Path) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the deletions and the values to set."""
        removed: dict[str, Any] = {}
        added: dict[str, Any] = {}
        for key in dict.fromkeys((*old, *new)):
            key_path = (*path, key)
            before, after = old.get(key, MISSING), new.get(key, MISSING)
            is_other_secret = is_machine_secret(key_path) and MISSING not in (before, after)
            if before == after or is_other_secret or key_path in self.ignored:
                continue
            removal, addition = self._values(before, after, key_path)
            removed |= {key: removal} if removal else {}
            added |= {} if addition is MISSING else {key: addition}
        return removed, added

    def _values(self, before: Any, after: Any, path: Path) -> tuple[Any, Any]:
        """Return the deletion or None, and the value to set or MISSING."""
        if before is MISSING:
            return None, after
        own = _field_at(self.title, path)
        if isinstance(before, dict) and after is MISSING and own and not own.optional:
            after = {}  # Talos omits such a map when its last key is deleted
        if isinstance(before, dict) and isinstance(after, dict) and path not in REPLACED_MAPS:
            removed, added = self.maps(before, after, path)
            return removed, added or MISSING
        if after is MISSING or after in ("", [], {}, None):  # deleting a field leaves its zero value
            return DELETE, MISSING
        if not before or (not isinstance(after, dict | list) and (after or after is False)):
            return None, after
        if isinstance(before, list) and is_appendable(self.title, path, after) and after[: len(before)] == before:
            return None, after[len(before) :]
        return DELETE, after


def _field_at(title: str, path: Path) -> Field | None:
    parent = type_at(title, path[:-1])
    return parent.by_name.get(str(path[-1])) if path and isinstance(parent, Struct) else None


def is_replaced(title: str, path: Path) -> bool:
    """Return whether Talos replaces a value, or one that contains it, instead of merging a patch into it."""
    fields = (_field_at(title, path[: index + 1]) for index in range(len(path)))
    return any(own and own.replaces for own in fields)


def is_appendable(title: str, path: Path, value: Any) -> bool:
    """Return whether a value is a list that several patches can build. Talos merges entries with the same key."""
    if not isinstance(value, list) or path == INTERFACES or is_replaced(title, path):
        return False
    kind = type_at(title, path)
    if isinstance(kind, ListOf) and kind.key:
        return len({str(item.get(kind.key)) for item in value if item}) == len(value)
    return True


@dataclass(frozen=True)
class PatchSetting:
    """A scalar, a list or a deletion in a document, or a whole document, whose path is empty."""

    title: str
    path: Path
    value: Any = field(repr=False)

    def is_within(self, *paths: Path) -> bool:
        """Return whether the setting is at or below one of some v1alpha1 fields, or what replaces them."""
        own = self.path if self.title == MAIN else v1alpha1_field_of(self.title, self.path)
        return own is not None and any(own[: len(path)] == path for path in paths)

    def overlaps(self, other: PatchSetting) -> bool:
        """Return whether one of two settings contains the other."""
        return self.title == other.title and all(a == b for a, b in zip(self.path, other.path, strict=False))


def settings_in(patch: Documents) -> list[PatchSetting]:
    """Return the settings of a patch, in its order."""
    return [setting for title, values in patch.items() for setting in _settings(title, (), values)]


def patch_of(settings: Iterable[PatchSetting]) -> Documents:
    """Return the patch that has some settings. Lists at the same path are joined."""
    patch: dict[str, Any] = {}
    for setting in settings:
        if setting.title != MAIN and setting.path:
            patch.setdefault(setting.title, {"apiVersion": V1ALPHA1_KIND, "kind": setting.title})
        *parents, last = (setting.title, *setting.path)
        section: dict[Any, Any] = patch
        for key in parents:
            section = section.setdefault(key, {})
        section[last] = section[last] + setting.value if last in section else setting.value
    return patch


def _settings(title: str, path: Path, value: Any) -> Iterator[PatchSetting]:
    is_split = title in (MAIN, *_SPLIT_KINDS) and isinstance(value, dict) and path not in REPLACED_MAPS
    keys = [key for key in value if path or key not in ("apiVersion", "kind")] if is_split else []
    if not keys or "$patch" in keys:
        yield PatchSetting(title, path, value)
        return
    for key in keys:
        yield from _settings(title, (*path, key), value[key])
