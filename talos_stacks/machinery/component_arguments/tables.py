"""Look up names in the tables that ``make arguments`` generates.

A table maps each name to the minor versions in which its entry changes. The entry of a flag is its value type: `bool`,
`int`, `float`, `duration` or `other`. That of a feature gate is the value that it is locked to, or "". null marks a
removal.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pkgutil import get_data
from typing import Any

from talos_stacks.machinery.releases.versions import Contract, Version, read_contract, read_version

FLAG, GATE, PLUGIN = "flag", "feature gate", "admission plugin"
STANDALONE = ("etcd", "flannel")
"""The components that are not part of Kubernetes. They parse flags with Go's own package."""


@dataclass(frozen=True)
class Table:
    """The names of one kind that a component has."""

    releases: Mapping[Contract, Version]
    """The release that was read for each minor version, oldest first."""
    histories: Mapping[str, Mapping[str, str | None]]

    def closest(self, minor: Contract) -> Contract:
        """Return the minor version itself if the table covers it, or else the closest one that it covers."""
        return min(max(minor, min(self.releases)), max(self.releases))

    def entry(self, name: str, minor: Contract) -> str | None:
        """Return the entry of a name in the closest minor version, or None if that version lacks the name."""
        minor = self.closest(minor)
        return next((entry for since, entry in reversed(self._changes(name)) if since <= minor), None)

    def names(self, minor: Contract) -> list[str]:
        """Return all names of the closest minor version."""
        return [name for name in self.histories if self.entry(name, minor) is not None]

    def removed_in(self, name: str, minor: Contract) -> Contract | None:
        """Return the version that removed a name, if ``minor`` no longer has it."""
        past = [change for change in self._changes(name) if change[0] <= minor]
        return past[-1][0] if past and past[-1][1] is None else None

    def added_after(self, name: str, minor: Contract) -> Contract | None:
        """Return the version after ``minor`` that adds a name which ``minor`` lacks."""
        return next((since for since, _ in self._changes(name) if since > minor), None)

    def _changes(self, name: str) -> list[tuple[Contract, str | None]]:
        history = self.histories.get(name, {})
        return [(since, entry) for text, entry in history.items() if (since := read_contract(text))]


@cache
def table_of(component: str, kind: str) -> Table:
    """Return a component's table of flags, feature gates or admission plugins."""
    project = _load(component if component in STANDALONE else "kubernetes")
    releases = {release.contract: release for release in map(read_version, project["releases"]) if release}
    return Table(releases, project.get(component if kind == FLAG else kind, {}))


@cache
def _load(project: str) -> Mapping[str, Any]:
    tables: Mapping[str, Any] = json.loads(get_data(__package__, f"{project}.json") or b"")
    return tables
