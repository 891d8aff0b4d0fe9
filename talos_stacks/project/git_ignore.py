"""Keep files with credentials out of Git."""

import errno
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

_HEADING = b"# Credentials that talos-stacks wrote"


def keep_out_of_git(path: Path, *, always: bool = False) -> None:
    """Make Git ignore one file or directory. Call this before writing to ``path``.

    The name goes into the ``.gitignore`` beside it, which overrides all other rules and works before ``git init`` too.
    Outside of repositories and Pulumi projects, that needs ``always``. Raises OSError, also if Git tracks the path.
    """
    folder = path.parent.resolve()
    markers = (parent / name for parent in (folder, *folder.parents) for name in (".git", "Pulumi.yaml"))
    if not always and not any(map(os.path.lexists, markers)):
        return
    folder.mkdir(parents=True, exist_ok=True)
    if is_tracked(folder, path.name):
        problem = (
            "Git tracks it and would commit the credentials; choose another path, or run `git rm -r --cached` on it"
        )
        raise OSError(errno.EEXIST, problem, str(path))
    if not _succeeds(folder, "check-ignore", "--quiet", "--", f"./{path.name}"):
        _append_rule(folder / ".gitignore", path.name)


def is_tracked(folder: Path, name: str) -> bool:
    return _succeeds(folder, "--literal-pathspecs", "ls-files", "--error-unmatch", "--", name)


def tracks_any(folder: Path, pattern: str) -> bool:
    """Return whether Git tracks a path below a folder that matches a pattern, in which ``*`` also matches ``/``."""
    return _succeeds(folder, "ls-files", "--error-unmatch", "--", pattern)


def files_git_would_commit(project: Path, source: Path | None) -> Iterator[tuple[str, bool]]:
    """Yield the files in a project's top two levels, and all files of ``source``, each with whether it is tracked.

    A file that is ignored, or that a filter such as git-crypt encrypts, is left out. A project with a ``.gitignore``
    is judged as if ``git init`` had run.
    """
    with TemporaryDirectory() as scratch:
        git: tuple[str, ...] = ()
        if not _succeeds(project, "rev-parse", "--show-toplevel"):
            if not ((project / ".gitignore").is_file() and _succeeds(project, "init", "--bare", scratch)):
                return
            git = (f"--git-dir={scratch}", "--work-tree=.")

        def listed(*arguments: str) -> list[str]:
            output = _output(project, *git, "ls-files", "-z", "--exclude-standard", *arguments) or b""
            return [os.fsdecode(name) for name in output.split(b"\0") if name]

        paths = [":(glob,attr:!filter)*", ":(glob,attr:!filter)*/*"]
        top = _output(project, *git, "rev-parse", "--show-toplevel") or b""
        if source and source.resolve().is_relative_to(os.fsdecode(top.strip())):  # Git rejects any other path.
            paths.append(f":(literal,attr:!filter){os.path.relpath(source, project)}")
        yield from ((name, False) for name in listed("--others", "--", *paths))
        yield from ((name, True) for name in listed("--cached", "--", *paths))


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


def _output(folder: Path, *arguments: str) -> bytes | None:
    """Run Git in a folder. Return None if it fails, as outside of a repository, or if it is not installed."""
    # The program's environment has the stack's secrets.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PULUMI_")}
    command = ["git", *arguments]
    try:
        return subprocess.run(command, cwd=folder, env=variables, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return None
