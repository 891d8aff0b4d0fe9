"""Generate talos_stacks/project/file_history.json from the Git history: ``python -m tools.release.file_history``.

The history ends with the last release that wrote no lock file into projects, so new releases do not change it.
"""

import json
import re
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from talos_stacks.machineconfig.built_in import is_built_in_path
from talos_stacks.project.lock import HISTORY_FILE, digest
from talos_stacks.project.requirements import pins_in

LAST_COMMIT = "991b3d3f"
_ROOT = Path(__file__).resolve().parents[2]
_TEMPLATES = "cli/new/project/"
_COPIED = re.compile(
    r"Pulumi\.yaml|stacks\.mk|renovate\.json|provider/pulumi-resource-talos-lifecycle|pipelines/.+"
    r"|patches/(README\.md|role/system/70-system\.yaml)"
    r"|docs/(commands|importing|installing|kubeadm|lab|manifests|operations|recipes|scaleway)\.md"
    r"|docs/(rehearsal\.png|stack\.schema\.json)"
)
"""The files that projects got at the same path as in the repository."""
_SEARCHED = (
    "Pulumi.yaml",
    "stacks.mk",
    "renovate.json",
    "requirements.txt",
    "provider",
    "pipelines",
    "patches",
    "docs",
)


def history_text() -> str:
    """Return the content of the history file, with one line for each path."""
    files: dict[str, dict[str, list[int]]] = {}
    pins: set[str] = set()
    for number, commit in enumerate(_git("rev-list", "--reverse", "--first-parent", LAST_COMMIT).decode().split()):
        for path, blob in _tree(commit):
            if path == "requirements.txt":
                pins.update(pins_in(_content(blob).decode()))
            elif target := _project_path(path):
                files.setdefault(target, {}).setdefault(digest(_content(blob)), [number, number])[1] = number
    rows = ",\n".join(f"{json.dumps(path)}: {json.dumps(versions)}" for path, versions in sorted(files.items()))
    return f'{{"files": {{\n{rows}\n}},\n"pins": {json.dumps(sorted(pins))}}}\n'


def _project_path(path: str) -> str | None:
    if path.startswith(_TEMPLATES):
        return path.removeprefix(_TEMPLATES).replace("gitignore", ".gitignore")
    is_patch = path.startswith("patches/") and is_built_in_path(path.removeprefix("patches/"))
    return path if is_patch or _COPIED.fullmatch(path) else None


def _tree(commit: str) -> Iterator[tuple[str, str]]:
    for line in _git("ls-tree", "-r", commit, "--", *_SEARCHED, _TEMPLATES).decode().splitlines():
        entry, _, path = line.partition("\t")
        yield path, entry.split()[2]


@cache
def _content(blob: str) -> bytes:
    return _git("cat-file", "blob", blob)


def _git(*arguments: str) -> bytes:
    command = ["git", *arguments]
    return subprocess.run(command, cwd=_ROOT, capture_output=True, check=True).stdout


if __name__ == "__main__":
    HISTORY_FILE.write_text(history_text(), encoding="utf-8")
