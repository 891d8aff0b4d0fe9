"""Plan and write the changes to the files that come from a release: Makefile, launcher and pipelines."""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from talos_stacks.core.errors import CliError
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project import SCHEMA_FILE, stack_names
from talos_stacks.project.git_ignore import tracks_any
from talos_stacks.project.ignored_files import plan_ignored_files
from talos_stacks.project.install_packages import HASHES, REQUIREMENTS
from talos_stacks.project.lock import ProjectLock, digest, file_history, is_linked, read_file
from talos_stacks.project.requirements import REQUIREMENTS_FILES, merge_requirements, read_requirements

LAUNCHER = "provider/pulumi-resource-talos-lifecycle"
INSTALLER = "install_packages.py"
EXECUTABLES = (LAUNCHER, "pipelines/run")
_RUNNER_CONFLICT = re.compile(rb"^<{7} copy\n( *runs-on:.*\n(?: .*\n)*)={7}\n *runs-on:.*\n>{7} new\n", re.M)
MERGE_FOLDER = "out/talos-stacks-update"
"""Where the release's version of a file goes if the user has changed the file."""
ALIASES = "stacks.mk"
"""The file with the make targets that releases up to 0.11.0 gave each project."""
_INCLUDE = re.compile(rb"^include +stacks\.mk *(?:\r?\n|\Z)", re.MULTILINE)
_REQUIRED = ("Makefile", "__main__.py", LAUNCHER, INSTALLER)
"""Files that are restored if they are missing. Any other file that the user deleted stays deleted."""
_SNAPSHOTS = b"*.db.age"
"""The rule in .gitignore for etcd snapshots."""
_ADDED_RULES = (_SNAPSHOTS, f"/{SCHEMA_FILE}".encode())
_WORKFLOWS = "pipelines/github/"
_RUN_WITH_SECRETS = ("pipelines/", "Makefile", INSTALLER)
_REHEARSED = re.compile(rb"\[.*\](?= # the stacks to rehearse)")
"""The one value in pipelines/ that the manual tells users to change."""
_RUNNER = re.compile(rb"^ *runs-on: *([^\s#]*)", re.MULTILINE)
_RUNNER_GUARD = b"TALOS_STACKS_DISPOSABLE_RUNNERS"
"""Marks a workflow that stops on a self-hosted runner."""
_PULUMI_VERSION = re.compile(rb"^requiredPulumiVersion:([^\r\n]*)", re.MULTILINE)
_MINIMUM = re.compile(rb"""\s*["']?>=\s*v?(\d+)\.(\d+)\.(\d+)["']?\s*(?:#.*)?""")


@dataclass(frozen=True)
class FileChange:
    """The creation, replacement or deletion of one file. None stands for a file that does not exist."""

    name: str
    """The path in the project."""
    old: bytes | None = field(repr=False)
    new: bytes | None = field(repr=False)


@dataclass
class Changes:
    """Planned file changes, with notes about what the update leaves to the user."""

    files: list[FileChange] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


def plan_managed_files(
    project: Path, release: Mapping[str, bytes], lock: ProjectLock | None, requested: Collection[str] = ()
) -> Changes:
    """Return the changes that bring the project's files to ``release``, without touching the user's edits.

    A ``requested`` file is written even if the user had deleted it.
    """
    planner = _Planner(project, lock)
    planner.update_requirements(with_pins=INSTALLER in release)
    for name, content in release.items():
        planner.update(name, content)
    for name in dict.fromkeys(requested):
        planner.set_up(name, release[name])
    planner.remove_all_but(release)
    planner.remove_aliases()
    planner.update_ignored_files()
    planner.note_committed_snapshots()
    return planner.changes


class _Planner:
    def __init__(self, project: Path, lock: ProjectLock | None) -> None:
        self._project, self._lock = project, lock
        self._written: dict[str, set[str]] = {}
        """By path, the digests that the file can have had when the project last got it."""
        if lock and lock.files:
            self._written = {name: {version} for name, version in lock.files.items()}
        elif (project / ALIASES).exists():
            self._written = {name: set(versions) for name, versions in file_history().files.items()}
        self.changes = Changes()

    def update_requirements(self, *, with_pins: bool) -> None:
        text = read_requirements(self._project / REQUIREMENTS)
        hashes = read_requirements(self._project / HASHES)
        texts, notes = merge_requirements(text, self._lock, hashes, with_pins=with_pins)
        self.changes.notes += notes
        for name in REQUIREMENTS_FILES:
            old = read_file(self._project, name)
            if name not in texts:
                if old is not None:
                    self.changes.files.append(FileChange(name, old, None))
            elif digest(new := texts[name].encode("utf-8", "surrogateescape")) != digest(old or b""):
                self._change(name, old, new)

    def update(self, name: str, new: bytes) -> None:
        old = read_file(self._project, name)
        if old is None:
            if name in _REQUIRED or name not in self._written:
                self._change(name, None, new)
        elif digest(old) == digest(new):
            return
        elif self._is_unmodified(name, old):
            self._change(name, old, new)
        elif (stacks := _REHEARSED.search(old)) and self._is_unmodified(name, _REHEARSED.sub(b"[lab]", old)):
            own = _REHEARSED.sub(lambda _: stacks[0], new)
            if digest(own) != digest(old):
                self._change(name, old, own)
        else:
            if name == "Pulumi.yaml":
                self._raise_pulumi_version(old, new)
            if self._written.get(name) == {digest(new)}:
                return
            if name == ".gitignore":
                self._add_ignore_rules(old, new)
            else:
                self._offer(name, new, "has your changes")

    def set_up(self, name: str, content: bytes) -> None:
        """Write a requested pipeline where its system reads it, with the project's stacks to rehearse."""
        own = content
        if stacks := [stack for stack in stack_names(self._project) if _has_cluster(self._project, stack)]:
            own = _REHEARSED.sub(lambda _: f"[{', '.join(stacks)}]".encode(), content)
        wanted = {name: own}
        if name.startswith(_WORKFLOWS):
            workflow = _workflow_of(name)
            wanted = {name: content, workflow: own}
            if (self._project / workflow).exists() and not (self._project / name).exists():
                self.changes.notes.append(f"{workflow} exists and is kept; copy {name} beside it, with another name")
        for path, new in wanted.items():
            if not (self._project / path).exists():
                self.changes.files = [change for change in self.changes.files if change.name != path]
                self._change(path, None, new)

    def update_ignored_files(self) -> None:
        planned = {change.name for change in self.changes.files}
        for name, new in plan_ignored_files(self._project).items():
            if name not in planned:
                self.changes.files.append(FileChange(name, read_file(self._project, name), new))

    def note_committed_snapshots(self) -> None:
        """A new rule in .gitignore does not apply to the files that Git already tracks."""
        pattern = _SNAPSHOTS.decode()
        if any(change.name == ".gitignore" for change in self.changes.files) and tracks_any(self._project, pattern):
            self.changes.notes.append(
                f"Git tracks etcd snapshots; to keep them only on disk, run `git rm --cached '{pattern}'`."
                " Earlier commits still have them"
            )

    def remove_all_but(self, release: Mapping[str, bytes]) -> None:
        """Remove the unmodified files in docs/ and pipelines/ that the release no longer has."""
        for name in sorted(self._written.keys() - release.keys() - {SCHEMA_FILE}):
            parts = PurePosixPath(name).parts
            if name.startswith(("docs/", "pipelines/")) and ".." not in parts and not is_linked(self._project, name):
                old = read_file(self._project, name)
                if old is not None and self._is_unmodified(name, old):
                    self.changes.files.append(FileChange(name, old, None))

    def remove_aliases(self) -> None:
        """Remove an unmodified stacks.mk. Its `include` goes first, because make fails if that file is missing."""
        aliases = read_file(self._project, ALIASES)
        if aliases is None or is_linked(self._project, ALIASES) or not self._is_unmodified(ALIASES, aliases):
            return
        is_replaced = any(change.name == "Makefile" for change in self.changes.files)
        old = b"" if is_replaced else read_file(self._project, "Makefile") or b""
        new = _INCLUDE.sub(b"", old)
        if ALIASES.encode() in new or (new != old and is_linked(self._project, "Makefile")):
            return
        if new != old:
            self.changes.files.append(FileChange("Makefile", old, new))
        self.changes.files.append(FileChange(ALIASES, aliases, None))

    def _is_unmodified(self, name: str, content: bytes) -> bool:
        return digest(content) in self._written.get(name, ()) or file_history().has(name, content)

    def _change(self, name: str, old: bytes | None, new: bytes) -> None:
        if is_linked(self._project, name):
            self._offer(name, new, "is behind a symlink")
            return
        if name.startswith(_WORKFLOWS) and (old is not None or name in self._written):
            # This comes first, because after an interruption the merge needs the old file again.
            self._update_copy(name, old, new)
        self.changes.files.append(FileChange(name, old, new))
        if name == "pipelines/gitlab.yml" and old is not None:
            self.changes.notes.append(
                f"if you use GitLab, renew your copy of {name}, and check that a runner has the tag that it names"
                " (docs/how-to/ci.md#gitlab-ci)"
            )

    def _update_copy(self, name: str, old: bytes | None, new: bytes) -> None:
        workflow = _workflow_of(name)
        copy = read_file(self._project, workflow)
        if copy is None:
            return
        merged = None
        if old is not None and not is_linked(self._project, workflow):
            merged = _merge_workflow(copy=copy, old=old, new=new)
        if merged is None:
            self.changes.notes.append(f"{workflow} is your copy of {name}; make the same changes to it")
        elif merged != copy:
            self.changes.files.append(FileChange(workflow, copy, merged))
        if _RUNNER_GUARD in new and _RUNNER_GUARD not in copy and {*_RUNNER.findall(copy)} - {*_RUNNER.findall(new)}:
            self.changes.notes.append(
                f"the jobs of {workflow} now fail on a self-hosted runner, because they run a pull request's code; set"
                " runs-on to a hosted runner, or declare yours disposable (docs/how-to/ci.md#runners)"
            )

    def _offer(self, name: str, new: bytes, reason: str) -> None:
        """Leave a file as it is, and put the release's version where the user can merge it."""
        copy = f"{MERGE_FOLDER}/{name}"
        note = f"{name} {reason} and is kept; merge the new version from {copy}"
        if name.startswith(_RUN_WITH_SECRETS) and not name.endswith(".md"):
            note += ". Until then, it lacks any security fix of this release"
        self.changes.notes.append(note)
        if (old := read_file(self._project, copy)) != new:
            self.changes.files.append(FileChange(copy, old, new))

    def _add_ignore_rules(self, old: bytes, new: bytes) -> None:
        """Add the newer rules to a changed .gitignore. Commands add rules to it, so few projects have it unchanged."""
        lines = set(old.splitlines())
        rules = {line for line in new.splitlines() if not line.startswith(b"#")}
        if missing := [rule for rule in _ADDED_RULES if rule in rules and lines.isdisjoint((rule, b"!" + rule))]:
            newline = b"\r\n" if b"\r\n" in old else b"\n"
            separator = newline if old and not old.endswith(b"\n") else b""
            self._change(".gitignore", old, old + separator + newline.join(missing) + newline)
        if rules - lines - {*_ADDED_RULES} and not is_linked(self._project, ".gitignore"):
            self._offer(".gitignore", new, "lacks rules of this release")

    def _raise_pulumi_version(self, old: bytes, new: bytes) -> None:
        """Update only requiredPulumiVersion in a Pulumi.yaml that the user has changed."""
        current, required = _PULUMI_VERSION.search(old), _PULUMI_VERSION.search(new)
        if required is None:
            return
        if current is None:
            edited = old.removesuffix(b"\n") + b"\n" + required[0] + b"\n"
        elif (minimum := _minimum(current[1])) and minimum < _minimum(required[1]):
            edited = old[: current.start()] + required[0] + old[current.end() :]
        else:
            return
        if _changes_only(old, edited, required[0]):
            self._change("Pulumi.yaml", old, edited)
        else:
            self.changes.notes.append(
                f"Pulumi.yaml cannot be edited safely; make sure that it has {required[0].decode()}"
            )


def _has_cluster(project: Path, stack: str) -> bool:
    """Return whether a stack file has a cluster. An invalid file counts, so that the pipeline reports it."""
    try:
        values = load((project / f"Pulumi.{stack}.yaml").read_text(encoding="utf-8-sig"))[0]
        return any(str(key).rpartition(":")[2] == "cluster" for key in values["config"])
    except ConfigError, UnicodeDecodeError:
        return True
    except OSError, LookupError, TypeError:
        return False


def _workflow_of(name: str) -> str:
    return name.replace(_WORKFLOWS, ".github/workflows/")


def _changes_only(old: bytes, edited: bytes, line: bytes) -> bool:
    """Return whether an edit sets the key in ``line`` and nothing else. A line cannot be added to JSON, for example."""
    try:
        before, after, setting = (load(text.decode("utf-8-sig")) for text in (old, edited, line))
        return after == [{**before[0], **setting[0]}, *before[1:]]
    except ConfigError, UnicodeDecodeError, LookupError, TypeError:
        return False


def _minimum(constraint: bytes) -> tuple[int, ...]:
    """Return the version of a plain ``>=`` constraint, or an empty tuple for any other."""
    match = _MINIMUM.fullmatch(constraint)
    return tuple(map(int, match.groups())) if match else ()


def check_unchanged(project: Path, changes: Sequence[FileChange]) -> None:
    """Raise CliError if a file was edited after the changes were planned."""
    before = {change.name: change.old for change in reversed(changes)}
    if edited := [name for name, content in before.items() if read_file(project, name) != content]:
        raise CliError(f"{', '.join(edited)} changed during the update; nothing was updated. Run the command again")


@contextmanager
def staged(project: Path, changes: Sequence[FileChange]) -> Iterator[list[tuple[Path | None, Path]]]:
    """Write each new file next to its target, and yield the pairs for ``commit``.

    A full disk or a read-only folder fails here, before the project has changed.
    """
    pairs: list[tuple[Path | None, Path]] = []
    try:
        for number, change in enumerate(changes):
            target = project / change.name
            temporary = None if change.new is None else target.with_name(f".{target.name}.{number}.new")
            pairs.append((temporary, target))
            if temporary is not None:
                _write(temporary, change, target)
        yield pairs
    finally:
        for temporary, _ in pairs:
            if temporary is not None and os.path.lexists(temporary):
                temporary.unlink()


def _write(temporary: Path, change: FileChange, target: Path) -> None:
    temporary.parent.mkdir(parents=True, exist_ok=True)
    temporary.unlink(missing_ok=True)
    with temporary.open("xb") as file:
        if target.exists():
            shutil.copymode(target, temporary)
        elif change.name in EXECUTABLES:
            temporary.chmod(0o755)
        file.write(change.new or b"")
        file.flush()
        os.fsync(file.fileno())


def commit(project: Path, pairs: Sequence[tuple[Path | None, Path]]) -> None:
    """Move the staged files into place and delete the others, in order. Then remove the folders that became empty."""
    for temporary, target in pairs:
        if temporary is None:
            target.unlink()
        else:
            temporary.replace(target)
    deleted = (target.relative_to(project) for temporary, target in pairs if temporary is None)
    for folder in sorted({project / parent for path in deleted for parent in path.parents[:-1]}, reverse=True):
        if not any(folder.iterdir()):
            folder.rmdir()


def _merge_workflow(*, copy: bytes, old: bytes, new: bytes) -> bytes | None:
    """Return the copy with the changes from ``old`` to ``new``, or None if Git cannot merge them.

    The user's choice of a runner stays.
    """
    versions = {"copy": copy, "old": old, "new": new}
    with tempfile.TemporaryDirectory() as folder:
        for name, content in versions.items():
            Path(folder, name).write_bytes(content.replace(b"\r\n", b"\n"))
        command = ["git", "merge-file", "--stdout", "--no-diff3", *versions]
        try:
            result = subprocess.run(command, cwd=folder, capture_output=True, check=False)
        except OSError:
            return None
    merged, resolved = _RUNNER_CONFLICT.subn(rb"\1", result.stdout)
    if result.returncode != resolved:  # Git exits with the number of conflicts
        return None
    return merged.replace(b"\n", b"\r\n") if b"\r\n" in copy else merged
