"""Patch over invalid values in a stack file, so that validation can continue and report all errors in one run."""

from __future__ import annotations

from typing import Any

from talos_stacks.findings import Path

DROP = object()
"""A replacement that removes the entry."""
_MISSING = object()


class Draft:
    """The raw stack file with its invalid parts removed or replaced. The raw value is never modified."""

    def __init__(self, raw: object) -> None:
        self.raw = raw
        self.replacements: dict[Path, object] = {}

    def substitute(self, loc: Path, replacement: object) -> None:
        """Remove or replace the value at ``loc``, unless that was already done."""
        self.replacements.setdefault(loc, replacement)

    def value(self) -> Any:
        """Return the patched file. Inner paths and later list entries are patched first, so that indexes stay valid."""
        result = self.raw
        for loc in sorted(
            self.replacements, key=lambda loc: (len(loc), [str(part).zfill(9) for part in loc]), reverse=True
        ):
            result = _with_replacement(result, loc, self.replacements[loc])
        return result

    def original_path(self, loc: Path) -> Path:
        """Map a path in the patched file to the original file. A single value given for a list has no index."""
        original: Path = ()
        for part in loc:
            value = self._at(original)
            if isinstance(part, int) and isinstance(value, list | tuple):
                remaining = [
                    index for index in range(len(value)) if self.replacements.get((*original, index)) is not DROP
                ]
                original = (*original, remaining[part] if part < len(remaining) else part)
            elif isinstance(part, str) or isinstance(value, dict):
                original = (*original, part)
        return original

    def keys(self, loc: Path) -> frozenset[str]:
        """Return the keys of the mapping at a path in the original file."""
        value = self._at(loc)
        return frozenset(map(str, value)) if isinstance(value, dict) else frozenset()

    def is_replaced(self, loc: Path) -> bool:
        """Return whether a path, or one of its parents, was removed or replaced."""
        return any(loc[: len(path)] == path for path in self.replacements)

    def contains_replaced(self, loc: Path) -> bool:
        """Return whether a path, or anything below it, was removed or replaced."""
        return any(path[: len(loc)] == loc for path in self.replacements)

    def invalidates(self, pattern: Path) -> bool:
        """Return whether a path that matches ``pattern``, or one of its parents, was removed or replaced.

        In a pattern, ``*`` matches any key or index.
        """
        return any(
            len(path) <= len(pattern) and all(step in ("*", part) for step, part in zip(pattern, path, strict=False))
            for path in self.replacements
        )

    def _at(self, loc: Path) -> object:
        value = self.raw
        for part in loc:
            if isinstance(value, dict):
                value = value.get(part, _MISSING)
            elif isinstance(value, list | tuple) and isinstance(part, int) and part < len(value):
                value = value[part]
            else:
                return _MISSING
        return value


def _with_replacement(container: object, loc: Path, replacement: object) -> object:
    if not loc:
        return None if replacement is DROP else replacement
    key, rest = loc[0], loc[1:]
    if isinstance(container, dict):
        copy = {name: value for name, value in container.items() if rest or str(name) != str(key)}
        if rest and key in copy:
            copy[key] = _with_replacement(copy[key], rest, replacement)
        elif not rest and replacement is not DROP:
            copy[key] = replacement
        return copy
    if isinstance(container, list | tuple) and isinstance(key, int) and key < len(container):
        if not rest and replacement is DROP:
            return [*container[:key], *container[key + 1 :]]
        return [*container[:key], _with_replacement(container[key], rest, replacement), *container[key + 1 :]]
    return container
