"""Keep files with credentials out of Git."""

import errno
import os
import re
import stat
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, groupby
from operator import attrgetter
from pathlib import Path
from tempfile import TemporaryDirectory

_HEADING = b"# Credentials that talos-stacks wrote"
_LARGEST_SEARCHED_FILE = 16 << 20
_PARENT = attrgetter("parent")


def keep_out_of_git(*paths: Path, always: bool = False) -> None:
    """Make Git ignore files or directories. Call this before writing to them.

    Each name goes into the ``.gitignore`` beside it, which overrides all other rules and works before ``git init`` too.
    Outside of repositories and Pulumi projects, that needs ``always``. Raises OSError, also if Git tracks a path.
    """
    for parent, group in groupby(sorted(paths, key=_PARENT), _PARENT):
        folder = parent.resolve()
        markers = (above / name for above in (folder, *folder.parents) for name in (".git", "Pulumi.yaml"))
        if not always and not any(map(os.path.lexists, markers)):
            continue
        folder.mkdir(parents=True, exist_ok=True)
        names = [path.name for path in group]
        if tracked := _split(_output(folder, "--literal-pathspecs", "ls-files", "-z", "--", *names)):
            problem = (
                "Git tracks it and would commit the credentials; choose another path, or run `git rm -r --cached` on it"
            )
            raise OSError(errno.EEXIST, problem, str(parent / tracked[0].partition("/")[0]))
        asked = b"".join(os.fsencode(f"./{name}\0") for name in names)
        ignored = _split(_output(folder, "check-ignore", "-z", "--stdin", stdin=asked))
        for name in names:
            if f"./{name}" not in ignored:
                _append_rule(folder / ".gitignore", name)


def tracks_any(folder: Path, pattern: str) -> bool:
    """Return whether Git tracks a path below a folder that matches a pattern, in which ``*`` also matches ``/``."""
    return _succeeds(folder, "ls-files", "--error-unmatch", "--", pattern)


@dataclass(frozen=True)
class FileToCommit:
    """A file as ``git commit`` would store it, with or without ``git add``."""

    name: str
    """The path from the project."""
    content: bytes = field(repr=False)
    is_tracked: bool


def files_git_would_commit(project: Path, markers: Sequence[str]) -> Iterator[FileToCommit]:
    """Yield the files of the project's whole repository that contain a marker, which has no special character.

    A file that is ignored, or that a filter such as git-crypt encrypts, is left out. A project with a ``.gitignore``
    is judged as if ``git init`` had run. A file whose staged content differs may come twice.
    """
    with TemporaryDirectory() as scratch:
        git: tuple[str, ...] = ()
        top = _repository_of(project)
        if top is None:
            if not ((project / ".gitignore").is_file() and _succeeds(project, "init", "--bare", scratch)):
                return
            top, git = project.resolve(), (f"--git-dir={scratch}", "--work-tree=.")

        def listed(*arguments: str) -> list[str]:
            return _split(_output(top, *git, *arguments, "--", ":(attr:!filter)"))

        # Git searches the tracked files much faster than Python. It would read an untracked disk image whole, though.
        pattern = "|".join(markers)
        tracked = listed("grep", "-zlIE", "--no-color", "--no-recurse-submodules", "-e", pattern)
        staged = listed("diff", "--cached", "-z", "--name-only", "--no-renames", "--no-textconv", f"-G{pattern}")
        untracked = listed("ls-files", "-z", "--others", "--exclude-standard")
        contents = chain(
            ((name, _read_small_file(top / name), True) for name in tracked),
            ((name, _output(top, "cat-file", "blob", f":0:{name}") or b"", True) for name in staged),
            ((name, _read_small_file(top / name), False) for name in untracked),
        )
        for name, content, is_in_index in contents:
            if any(marker.encode() in content for marker in markers):
                yield FileToCommit(os.path.relpath(top / name, project.resolve()), content, is_in_index)


def is_in_repository(project: Path) -> bool:
    return _repository_of(project) is not None


def committed_content(project: Path, name: str, revision: str) -> bytes:
    """Return what a revision has at a path from the project, or nothing."""
    return _output(project, "cat-file", "blob", "--end-of-options", f"{revision}:./{name}") or b""


def _repository_of(project: Path) -> Path | None:
    top = _output(project, "rev-parse", "--show-toplevel")
    return Path(os.fsdecode(top.removesuffix(b"\n"))) if top else None


def _read_small_file(path: Path) -> bytes:
    """Git commits only the target's name of a link."""
    with suppress(OSError):
        status = path.lstat()
        if stat.S_ISREG(status.st_mode) and status.st_size <= _LARGEST_SEARCHED_FILE:
            return path.read_bytes()
    return b""


def _append_rule(file: Path, name: str) -> None:
    if file.is_symlink():
        raise OSError(errno.ELOOP, "Git does not read it, because it is a link; replace it with a file", str(file))
    escaped = re.sub(r"[\\*?\[ ]", r"\\\g<0>", name)
    rule = b"/" + os.fsencode(re.sub(r"[\r\n]", "?", escaped))
    content = file.read_bytes() if file.exists() else b""
    lines = content.splitlines()
    if rule in lines and not any(line.startswith(b"!") for line in lines[lines.index(rule) :]):
        return
    added = [rule] if _HEADING in lines else [_HEADING, rule]
    file.touch(mode=0o600)
    with file.open("ab") as stream:
        stream.write(b"\n" * (content[-1:] not in (b"", b"\n")) + b"\n".join(added) + b"\n")


def _succeeds(folder: Path, *arguments: str) -> bool:
    return _output(folder, *arguments) is not None


def _split(output: bytes | None) -> list[str]:
    """Return the names that Git has printed with ``-z``."""
    return [os.fsdecode(name) for name in (output or b"").split(b"\0") if name]


def _output(folder: Path, *arguments: str, stdin: bytes = b"") -> bytes | None:
    """Run Git in a folder. Return None if it fails, as outside of a repository, or if it is not installed."""
    # The program's environment has the stack's secrets.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PULUMI_")}
    command = ["git", *arguments]
    try:
        return subprocess.run(command, cwd=folder, env=variables, input=stdin, capture_output=True, check=True).stdout
    except OSError, subprocess.CalledProcessError:
        return None
