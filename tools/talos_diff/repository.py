"""Read files and history from a Git repository, without checking anything out."""

import io
import subprocess
from collections.abc import Iterable
from fnmatch import filter as matching
from functools import cached_property
from pathlib import Path

_NOT_SOURCE = ("_test.go", "_doc.go", ".generated.go", ".pb.go", "_enumer.go")
"""Tests and generated code only repeat a change that the source shows."""
_HOUSEKEEPING = ("chore", "ci", "docs", "test")
"""The types of commit whose subjects rarely explain a change of behavior."""


class RepositoryError(Exception):
    """A repository or one of its tags cannot be read."""


class Tree:
    """The files of one tag."""

    def __init__(self, repository: Path, tag: str) -> None:
        """Resolve a tag, a branch or a commit. Raises RepositoryError."""
        self.repository = repository
        self.tag = tag
        self.unmatched: set[str] = set()
        """The patterns for which ``files`` found nothing."""
        self._texts: dict[str, str] = {}
        try:
            self.commit = self._git("rev-parse", "--verify", "--end-of-options", f"{tag}^{{commit}}").decode().strip()
        except RepositoryError as error:
            hint = "name a Git repository that has this tag, or run `git fetch --tags` in it"
            raise RepositoryError(f"{repository}: cannot read {tag} ({error}); {hint}") from None

    def files(self, *patterns: str) -> dict[str, str]:
        """Return the text of each source file that matches a pattern, by path. ``*`` also matches a slash."""
        paths: set[str] = set()
        for pattern in patterns:
            found = matching(self._paths, pattern)
            paths.update(found)
            if not found:
                self.unmatched.add(pattern)
        self._read(paths - self._texts.keys())
        return {path: self._texts[path] for path in sorted(paths)}

    def tags_since(self, old: Tree) -> list[str]:
        """Return the version tags that lead to this one and not to ``old``, oldest first."""
        between = (f"--merged={self.commit}", f"--no-merged={old.commit}")
        return self._git("tag", "--list", "v*", "--sort=v:refname", *between).decode().split()

    def commits_since(self, old: Tree) -> dict[str, list[str]]:
        """Return for each file the subjects of the commits that changed it, without those backported to ``old``."""
        backported = set(self._git("log", "--format=%s", f"{self.commit}..{old.commit}").decode().splitlines())
        options = ("--reverse", "--no-renames", "--name-only", "--format=%x00%s")
        log = self._git("log", *options, f"{old.commit}..{self.commit}")
        subjects: dict[str, list[str]] = {}
        for commit in log.decode(errors="replace").split("\0")[1:]:
            subject, *paths = commit.splitlines()
            if subject not in backported and not subject.startswith(_HOUSEKEEPING):
                for path in paths:
                    subjects.setdefault(path, []).append(subject)
        return subjects

    @cached_property
    def _paths(self) -> list[str]:
        paths = self._git("ls-tree", "-r", "-z", "--full-tree", "--name-only", self.commit).decode().split("\0")
        return [path for path in paths if not path.endswith(_NOT_SOURCE) and "/testdata/" not in path]

    def _read(self, paths: Iterable[str]) -> None:
        ordered = sorted(paths)
        if not ordered:
            return
        requests = "".join(f"{self.commit}:{path}\n" for path in ordered)
        output = io.BytesIO(self._git("cat-file", "--batch", stdin=requests.encode()))
        for path in ordered:
            size = output.readline().split()[-1]
            if not size.isdigit():
                raise RepositoryError(f"{self.repository}: {path} of {self.tag} is missing; use a complete clone")
            self._texts[path] = output.read(int(size) + 1)[:-1].decode(errors="replace")

    def _git(self, *arguments: str, stdin: bytes = b"") -> bytes:
        command = ["git", "-C", str(self.repository), *arguments]
        result = subprocess.run(command, input=stdin, capture_output=True, check=False)
        if result.returncode:
            raise RepositoryError(result.stderr.decode(errors="replace").strip())
        return result.stdout
