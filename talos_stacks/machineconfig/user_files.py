"""Find the entries of machine.files at which a node's boot stops.

Source: WriteUserFiles in v1alpha1_sequencer_tasks.go, and the Dockerfile. After an error, the boot pauses for 35
minutes before it starts any service, and then fails.
"""

import posixpath
from collections.abc import Iterator

from talos_stacks.machinery import Configuration
from talos_stacks.machinery.releases.talos_features import uses_etc_overlay
from talos_stacks.machinery.values import get

CRI_PART = "/etc/cri/conf.d/20-customization.part"
_STATIC_PODS = "/etc/kubernetes/manifests"
_ONLY_IN_MEMORY = (CRI_PART, "/etc/cri/conf.d/01-registries.part")
"""The empty files that the root file system has lost with the overlay, and that no controller writes instead."""
_EMPTY_AT_BOOT = ("/etc/cni/", f"{_STATIC_PODS}/")


def can_create(path: str) -> bool:
    return path.startswith("/var/") or path == CRI_PART or posixpath.dirname(path) == _STATIC_PODS


def find_missing_files(config: Configuration) -> Iterator[tuple[int, str]]:
    """Yield the index and path of each entry that overwrites or appends to a file which the release lacks at boot."""
    if not uses_etc_overlay(config.release):
        return
    created = set()
    for index, file in enumerate(config.find("machine", "files") or ()):
        path, operation = posixpath.normpath(get(file, "path") or ""), get(file, "op")
        is_missing = path in _ONLY_IN_MEMORY or (path.startswith(_EMPTY_AT_BOOT) and path not in created)
        if operation == "create":
            created.add(path)
        elif operation in ("overwrite", "append") and is_missing:
            yield index, path
