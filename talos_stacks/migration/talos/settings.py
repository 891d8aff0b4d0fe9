"""Take a patch apart into settings, which can each go into another file, and put settings together again."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, Documents
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.fields import v1alpha1_field_of
from talos_stacks.migration.talos.derive_patches import REPLACED_MAPS, SPLIT_KINDS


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

    def overlaps(self, other: "PatchSetting") -> bool:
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
    is_split = title in (MAIN, *SPLIT_KINDS) and isinstance(value, dict) and path not in REPLACED_MAPS
    keys = [key for key in value if path or key not in ("apiVersion", "kind")] if is_split else []
    if not keys or "$patch" in keys:
        yield PatchSetting(title, path, value)
        return
    for key in keys:
        yield from _settings(title, (*path, key), value[key])
