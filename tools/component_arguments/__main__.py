"""Write the tables: ``make arguments``."""

import json
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from talos_stacks.machinery import component_arguments
from talos_stacks.machinery.releases.compatibility import ETCD, FLANNEL, SUPPORT
from talos_stacks.machinery.releases.versions import Contract
from tools.component_arguments.go_source import SourceError
from tools.component_arguments.kubernetes import read_kubernetes
from tools.component_arguments.standalone import read_etcd, read_flannel

_Tables = Mapping[str, Mapping[str, str]]
_Reader = Callable[[Contract], tuple[str, _Tables]]
_KUBERNETES = [
    Contract(1, minor)
    for support in SUPPORT.values()
    for minor in range(support.kubernetes_from.minor, support.kubernetes_to.minor + 1)
]
_PROJECTS: Mapping[str, tuple[_Reader, Iterable[Contract], Contract]] = {
    "kubernetes": (read_kubernetes, _KUBERNETES, Contract(1, 29)),
    "etcd": (read_etcd, ETCD.values(), Contract(3, 5)),
    "flannel": (read_flannel, FLANNEL.values(), Contract(0, 28)),
}
"""For each project: its reader, the versions that Talos runs, and the oldest version that gets a table."""


def main() -> None:
    """Write one file per project."""
    for project, (read, minors, oldest) in _PROJECTS.items():
        versions = {minor: read(minor) for minor in sorted(set(minors)) if minor >= oldest}
        sections = [f'"releases": {json.dumps([release for release, _ in versions.values()])}']
        for table in versions[max(versions)][1]:
            histories = _histories({minor: tables[table] for minor, (_, tables) in versions.items()})
            rows = ",\n".join(f" {json.dumps(name)}: {json.dumps(history)}" for name, history in histories.items())
            sections.append(f'"{table}": {{\n{rows}\n}}')
        text = ",\n".join(sections)
        Path(component_arguments.__file__).with_name(f"{project}.json").write_text(f"{{\n{text}\n}}\n")


def _histories(by_minor: Mapping[Contract, Mapping[str, str]]) -> dict[str, dict[str, str | None]]:
    """Return for each name the versions in which its entry changes."""
    histories: dict[str, dict[str, str | None]] = {}
    for name in sorted({name for entries in by_minor.values() for name in entries}):
        if name.startswith("("):
            raise SourceError(f"cannot evaluate the name {name}")
        history, previous = histories.setdefault(name, {}), None
        for minor, entries in by_minor.items():
            if entries.get(name) != previous:
                history[str(minor)] = previous = entries.get(name)
    return histories


if __name__ == "__main__":
    try:
        main()
    except SourceError as error:
        sys.exit(str(error))
