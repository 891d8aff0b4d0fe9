"""Plan the replacement of a project's copies of the built-in patches by the patches in the package.

| In the project | Result |
| --- | --- |
| An unmodified copy, of any release | Deleted, so that the built-in patch applies |
| A modified copy | Kept as an override |
| A renamed or moved copy | Kept, and the built-in patch is disabled |
| No copy, although the project's release had the patch | The built-in patch is disabled |
| No copy, because the patch is newer than the project | The built-in patch applies |
"""

from collections.abc import Iterator
from pathlib import Path

from talos_stacks.cli.commands.update.changes import Changes, FileChange
from talos_stacks.machineconfig.built_in import (
    DISABLED,
    VERSION_GUARD,
    built_in_digests,
    built_in_patches,
    is_built_in_path,
    patch_id,
    unmodified_copies,
    uses_built_in_patches,
)
from talos_stacks.machineconfig.model import project_path
from talos_stacks.project.files import is_linked
from talos_stacks.project.lock import ProjectLock, digest, file_history

_DISABLED_TEXT = b"This project had deleted or renamed its copy of the built-in patch. Delete this file to use it.\n"
_GUARD_TEXT = b"""This project uses the built-in patches of the talos-stacks package.

Earlier releases would silently render the machine configs without them. They reject this file, which stops them.
If you see that error, install the release in requirements.txt:
  .venv/bin/python -m pip install -r requirements.txt
You can delete this file once every user and CI runner has done so.
"""


def plan_patch_copies(project: Path, lock: ProjectLock | None) -> Changes:
    """Return the changes in patches/."""
    root = project / "patches"
    copies = {project_path(source): content for source, content in unmodified_copies(root, lock)}
    removed = {name: content for name, content in copies.items() if not is_linked(project, name)}
    changes = Changes([FileChange(name, content, None) for name, content in removed.items()])
    if uses_built_in_patches(root, lock):
        return changes
    files = {path.relative_to(project).as_posix(): path for path in sorted(root.rglob("*")) if path.is_file()}
    present = {patch_id(name): name for name in files}
    for source in _deleted_patches(files):
        if patch_id(project_path(source)) not in present:
            changes.files.append(FileChange(project_path(source) + DISABLED, None, _DISABLED_TEXT))
            changes.notes.append(
                f"the project has no copy of {project_path(source)}, so that built-in patch is disabled"
            )
    for source, path in built_in_patches().items():
        name = present.get(patch_id(project_path(source)))
        if name and name not in removed and not name.endswith(DISABLED):
            changes.notes.append(f"{name} is kept and overrides the built-in patch; compare it with {path}")
    if project_path(VERSION_GUARD) not in files:
        changes.files.append(FileChange(project_path(VERSION_GUARD), None, _GUARD_TEXT))
    return changes


def _deleted_patches(files: dict[str, Path]) -> Iterator[str]:
    """Yield the built-in patches that the project's release had, or may have had.

    The unmodified files date the project. In doubt a patch counts as known to the project, because disabling it keeps
    the machine configs as they are.
    """
    history = {name: versions for name, versions in file_history().files.items() if name.startswith(project_path(""))}
    digests = {digest(path.read_bytes()) for path in files.values()}
    spans = [span for versions in history.values() for version, span in versions.items() if version in digests]
    known = {version for versions in history.values() for version in versions}
    if not spans or digests & (set(built_in_digests().values()) - known):  # undated, or copied from this release
        yield from built_in_patches()
        return
    latest = max(max(first for first, _ in spans), min(last for _, last in spans))
    existing = {
        patch_id(name)
        for name, versions in history.items()
        if is_built_in_path(name.removeprefix(project_path("")))
        and any(first <= latest for first, _ in versions.values())
    }
    yield from (source for source in built_in_patches() if patch_id(project_path(source)) in existing)
