"""Derive the patches that turn one machine config into another."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, Documents, kind_of
from talos_stacks.machineconfig.placeholder import child_type_of
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import is_machine_secret
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.machinery.fields import FIELD_MAPPINGS
from talos_stacks.machinery.moved_fields import OPTIONAL_KINDS
from talos_stacks.machinery.patches import apply_patches, read_patch
from talos_stacks.machinery.structure import V1ALPHA1, Struct, Type
from talos_stacks.machinery.yaml.emit import dump

DELETE = {"$patch": "delete"}
_IDENTITY_KEYS = ("apiVersion", "kind", "name")
DISKS = frozenset({("machine", "install", "disk"), ("machine", "install", "diskSelector")})
"""The install disk fields."""
REPLACED_MAPS = frozenset({("cluster", "apiServer", "auditPolicy")})
"""Maps that a patch replaces rather than merges."""
SPLIT_KINDS = (
    *("KubeNodeConfig", "KubeletConfig", "KubeAPIServerConfig", "KubeControllerManagerConfig", "KubeSchedulerConfig"),
    *("ResolverConfig", "SysctlConfig", "SysfsConfig"),
)
"""The documents with independent settings, which are shared and put into files one by one."""
_MERGED_KINDS = frozenset(
    (
        *("VolumeConfig", "TimeSyncConfig", "EnvironmentConfig", *SPLIT_KINDS),
        *(mapping.kind for mapping in FIELD_MAPPINGS if mapping.kind not in OPTIONAL_KINDS),
    )
)
"""The documents that hold values from the stack file or machine secrets. A patch changes them field by field."""
ORDERED_KINDS = ("KubeAuthorizerConfig", "KubeAdmissionControlConfig")
"""The generated documents whose order matters. They are replaced and shared all together."""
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
    removed, added = _diff_maps(old.get(MAIN) or {}, new.get(MAIN) or {}, (), ignored)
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
    if new is not None and old["kind"] in _MERGED_KINDS:
        removal, addition = (header | patch if patch else None for patch in _diff_maps(old, new, (), ()))
        if _results_in(old, [patch for patch in (removal, addition) if patch], new):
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


def _diff_maps(
    old: Mapping[str, Any], new: Mapping[str, Any], path: Path, ignored: Collection[Path]
) -> tuple[dict[str, Any], dict[str, Any]]:
    removed: dict[str, Any] = {}
    added: dict[str, Any] = {}
    for key in dict.fromkeys((*old, *new)):
        key_path = (*path, key)
        before, after = old.get(key, MISSING), new.get(key, MISSING)
        is_other_secret = is_machine_secret(key_path) and MISSING not in (before, after)
        if before == after or is_other_secret or key_path in ignored:
            continue
        removal, addition = _diff_values(before, after, key_path, ignored)
        removed |= {key: removal} if removal else {}
        added |= {} if addition is MISSING else {key: addition}
    return removed, added


def _diff_values(before: Any, after: Any, path: Path, ignored: Collection[Path]) -> tuple[Any, Any]:
    """Return the deletion or None, and the value to set or MISSING."""
    if before is MISSING:
        return None, after
    if isinstance(before, dict) and isinstance(after, dict) and path not in REPLACED_MAPS:
        removed, added = _diff_maps(before, after, path, ignored)
        return removed, added or MISSING
    if after is MISSING or after in ("", [], {}, None):  # deleting a field leaves its zero value
        return DELETE, MISSING
    if not before or (not isinstance(after, dict | list) and (after or after is False)):
        return None, after
    if isinstance(before, list) and isinstance(after, list) and after[: len(before)] == before:
        return (None, after[len(before) :]) if is_appendable(path, after) else (DELETE, after)
    return DELETE, after


def is_appendable(path: Path, items: Sequence[Any]) -> bool:
    """Return whether Talos appends a patch's items to a list. It merges named entries, and replaces some lists."""
    parent: Type | None = V1ALPHA1
    for key in path[:-1]:
        parent = child_type_of(parent, key)
    own = parent.by_name.get(str(path[-1])) if isinstance(parent, Struct) else None
    return not (own and own.replaces) and (path in APPENDED_LISTS or all(isinstance(item, str) for item in items))
