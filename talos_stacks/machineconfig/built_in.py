"""The built-in patches that ship with the package, and whether a project uses them.

A project's file overrides the built-in patch at the same path, with or without ``.j2``. A file at that path plus
``.disabled`` disables it.

Earlier releases copied the built-in patches into each project, where deleting or renaming a copy turned it off. Adding
the package's patches would undo that, so such a project is rendered from its own files alone until
``talos-stacks update`` converts it.
"""

import re
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import Finding, Location, join_names
from talos_stacks.project import DATA, LOCK_FILE
from talos_stacks.project.lock import ProjectLock, digest, file_history
lazy from talos_stacks.machineconfig.model import project_path

BUILT_IN_ROOT = DATA / "patches"
DISABLED = ".disabled"
"""The suffix of a file that disables the built-in patch with the rest of its path."""
VERSION_GUARD = "requires-newer-talos-stacks.txt"
"""A file in patches/ that earlier releases reject. Without it they would render a converted project without the
built-in patches."""
_BUILT_IN_PATH = re.compile(
    r"(?:(?:all|controlplane|worker|platform/[^/]+)/[0-6][0-9]-|manifests/[^/]+/)[a-z0-9-]+\.yaml(?:\.j2)?"
)
_COMMENT = re.compile(rb"\{#.*?#\}\r?\n?", re.DOTALL)
_HALF = 4
REMOVED_PATCH = "one that this release has removed"
"""Stands for a built-in patch whose path the lock file does not reveal."""
_UPDATE = "run `talos-stacks update --dry-run` to review the changes, then `talos-stacks update`"


def is_built_in_path(source: str) -> bool:
    """Return whether a path in the repository's patches/ is for every cluster.

    The rest belongs to the example stacks: role/, zone/ and node/, and the numbers from 70 up.
    """
    return _BUILT_IN_PATH.fullmatch(source) is not None


def patch_id(source: str) -> str:
    """Return the path by which an override or a ``.disabled`` file is matched to a built-in patch."""
    return source.removesuffix(DISABLED).removesuffix(".j2")


@cache
def built_in_patches() -> Mapping[str, Path]:
    """Return the built-in patches and manifests by their path below patches/."""
    return {source: path for source, path in _files(BUILT_IN_ROOT) if is_built_in_path(source)}


@cache
def built_in_digests() -> Mapping[str, str]:
    """Return the digest of each built-in patch by the path that a copy has in a project."""
    return {project_path(source): digest(path.read_bytes()) for source, path in built_in_patches().items()}


@cache
def fingerprints() -> Mapping[str, str]:
    """Return the fingerprint of each built-in patch by its path below patches/."""
    return {source: _fingerprint(path.read_bytes()) for source, path in built_in_patches().items()}


def short_fingerprints() -> dict[str, str]:
    """Return the lock file's word for each built-in patch: one half for its path, and one for its content."""
    return {source: digest(source.encode())[:_HALF] + value[:_HALF] for source, value in fingerprints().items()}


def _fingerprint(content: bytes) -> str:
    """Return a digest that ignores Jinja comments, which do not affect the rendering."""
    return digest(_COMMENT.sub(b"", content))


def changed_since(lock: ProjectLock | None) -> list[str]:
    """Return the built-in patches that were added, changed or removed since the release in the lock file."""
    if lock and lock.patch_fingerprints:
        locked, current = lock.patch_fingerprints.split(), short_fingerprints()
        changed = [source for source, word in current.items() if word not in locked]
        removed = {word[:_HALF] for word in locked} - {word[:_HALF] for word in current.values()}
        return [*changed, REMOVED_PATCH] if removed else changed
    if lock is None or not lock.built_in_patches:
        return []
    return sorted({source for source, _ in fingerprints().items() ^ lock.built_in_patches.items()})


def is_package_folder(root: Path) -> bool:
    """Return whether ``root`` is the folder of the built-in patches itself, as in a checkout."""
    return root.exists() and root.resolve() == BUILT_IN_ROOT.resolve()


def uses_built_in_patches(root: Path, lock: ProjectLock | None) -> bool:
    """Return whether the built-in patches apply in addition to the files in ``root``.

    Without a lock file, any sign of copies means no: a copy's path, a copy's content, or the stacks.mk that earlier
    releases wrote together with the copies.
    """
    if is_package_folder(root):
        return False
    if lock is not None:
        return lock.uses_built_in_patches
    files = dict(_files(root))
    if files and (root.parent / "stacks.mk").exists():
        return False
    history = {path: versions for path, versions in file_history().files.items() if path.startswith(project_path(""))}
    ids = {patch_id(path) for path in (*history, *map(project_path, built_in_patches()))} - {project_path("README.md")}
    digests = {version for versions in history.values() for version in versions}
    return not any(
        patch_id(project_path(source)) in ids or digest(_read(path)) in digests
        for source, path in files.items()
        if not source.startswith("manifests/") and not source.endswith(DISABLED)
    )


def unmodified_copies(root: Path, lock: ProjectLock | None) -> Iterator[tuple[str, bytes]]:
    """Yield the path and content of each file in ``root`` that is a built-in patch of this or an earlier release."""
    for source, path in _files(root):
        if source.endswith((".yaml", ".j2")):
            content, name = _read(path), project_path(source)
            known = (built_in_digests().get(name), lock.files.get(name) if lock else None)
            if digest(content) in known or file_history().has(name, content):
                yield source, content


def check_release(root: Path, lock: ProjectLock | None, *, inherits: bool) -> Iterator[Finding]:
    """Warn if the project's patches, or its lock file, are from another release than the installed one."""
    if is_package_folder(root):
        return
    if inherits and (changed := changed_since(lock)):
        message = f"built-in patches differ from the release that last updated this project: {_few(changed)}"
        yield Finding(Location(LOCK_FILE), message, _UPDATE)
    copies = unmodified_copies(root, lock)
    if outdated := [source for source, content in copies if _fingerprint(content) != fingerprints().get(source)]:
        yield Finding(Location("patches"), f"has outdated copies of built-in patches: {_few(outdated)}", _UPDATE)


def _few(sources: list[str]) -> str:
    return join_names(sources, limit=3)


def _files(root: Path) -> Iterator[tuple[str, Path]]:
    return ((path.relative_to(root).as_posix(), path) for path in sorted(root.rglob("*")) if _is_file(path))


def _is_file(path: Path) -> bool:
    try:
        return path.is_file()
    except OSError:  # reported when the folder is rendered
        return False


def _read(path: Path) -> bytes:
    try:
        return limits.read_bytes(path)
    except OSError:  # reported when the file is rendered
        return b""
