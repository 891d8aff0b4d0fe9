"""Extract a Git revision to another directory, without touching the working tree or the index."""

import io
import os
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from talos_stacks.core.errors import CliError

SUBMODULE_MODE = "160000"
SYMLINK_MODE = "120000"


@contextmanager
def tree(project: Path, revision: str | None) -> Iterator[Path]:
    """Yield a temporary directory with a revision's files, or the project itself for None. Raises CliError."""
    if revision is None:
        yield project
        return
    commit = resolve_commit(project, revision)
    # The whole repository may be large, so it is extracted only if a link leaves the project's subfolder.
    for prefix in dict.fromkeys(("", _git_line(project, "rev-parse", "--show-prefix"))):
        archive = _git(_root(project) if prefix else project, "archive", "--format=tar", commit)
        with tempfile.TemporaryDirectory(prefix="talos-stacks-") as name:
            folder = Path(name)
            with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
                escaping = extract(tar, folder, prefix)
            if not escaping:
                yield folder / prefix
                return
    raise CliError(f"{revision}: {escaping} is a link that points outside the repository")


def extract(archive: tarfile.TarFile, folder: Path, prefix: str = "") -> str | None:
    """Write an archive's files and the links that the program reads into a folder that has no links.

    ``prefix`` is the project's subfolder in the archive, with a final slash.

    Return the name of the first member that points outside the folder, or None. Nothing is written outside it: links
    are created last, so no write follows one. tarfile's `data` filter would rewrite a link's target, and
    overlook one that escapes through a later link.
    """
    # A link may point to any file in the repository, so all regular files are needed.
    members = [
        member for member in archive if member.isfile() or (member.issym() and _is_project_input(member.name, prefix))
    ]
    for member in members:
        path = folder / member.name
        if not is_inside(path, folder):
            return member.name
        path.parent.mkdir(parents=True, exist_ok=True)
        if member.isfile() and (content := archive.extractfile(member)):
            path.write_bytes(content.read())
    links = [member for member in members if member.issym()]
    for link in links:
        (folder / link.name).symlink_to(link.linkname)
    return next((link.name for link in links if not is_inside(folder / link.name, folder)), None)


def is_inside(path: Path, folder: Path) -> bool:
    """Return whether a path is in a folder once all links are followed."""
    return path.resolve().is_relative_to(folder.resolve())


def _is_project_input(name: str, prefix: str) -> bool:
    return re.fullmatch(rf"{re.escape(prefix)}(patches(/.*)?|Pulumi\.([^/]*\.)?yaml)", name, re.DOTALL) is not None


def check_out(project: Path, commit: str, folder: Path) -> Path:
    """Write a commit of the project's whole repository into ``folder``, and return the project's folder in it.

    Unlike ``tree``, this yields a project that can run: it has all links, file modes and initialized submodules, and
    the files marked ``export-ignore``. Raises CliError.
    """
    root = _root(project)
    with tempfile.TemporaryDirectory(prefix="talos-stacks-") as name:
        index = Path(name, "index")
        _git(root, "read-tree", "--no-recurse-submodules", commit, index=index)
        _git(root, "checkout-index", "--all", f"--prefix={folder.resolve()}/", index=index)
    for path, mode, submodule_commit in tree_entries(root, commit):
        if mode == SUBMODULE_MODE and (root / path / ".git").exists():
            check_out(root / path, resolve_commit(root / path, submodule_commit), folder / path)
    return folder / _git_line(project, "rev-parse", "--show-prefix")


def tree_entries(project: Path, tree_id: str) -> Iterator[tuple[str, str, str]]:
    """Yield the path, mode and object id of each file, link and submodule in the project's folder. Raises CliError."""
    for entry in _git_entries(project, "ls-tree", "-z", "-r", tree_id):
        details, _, path = entry.partition("\t")
        mode, _, object_id = details.split()
        yield path, mode, object_id


def read_blob(project: Path, object_id: str) -> bytes:
    """Return a file's content as Git stores it. Raises CliError."""
    return _git(project, "cat-file", "blob", object_id)


def merged_tree(project: Path, revision: str) -> str:
    """Return the id of the tree that merging a revision into HEAD gives. Raises CliError."""
    commit = resolve_commit(project, revision)
    try:
        return _git_line(project, "merge-tree", "--write-tree", "HEAD", commit)
    except CliError as error:
        reason = str(error).partition(": ")[2] or "they conflict"  # Git prints conflicts on stdout
        raise CliError(f"{revision} cannot be merged into the target branch: {reason}; rebase it") from None


def has_file(project: Path, commit: str, name: str) -> bool:
    """Return whether a commit has a file in the project's folder. Raises CliError."""
    return bool(_git(project, "ls-tree", commit, "--", name))


def ignored_paths(project: Path) -> list[str]:
    """Return the ignored files and folders of the whole repository, relative to the project. Raises CliError."""
    return _git_entries(project, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory", ":/")


def missing_head_reason(project: Path) -> str:
    """Return why the project has no HEAD commit, or "" if it has one."""
    try:
        _git(project, "rev-parse", "--git-dir")
    except CliError as error:
        if any((folder / ".git").exists() for folder in (project, *project.parents)):
            return f"the repository cannot be read ({error})"
        return "the project is not in a Git repository"
    has_commit = _git(project, "rev-list", "--max-count=1", "--ignore-missing", "HEAD", "--")
    return "" if has_commit else "the repository has no commit"


def resolve_commit(project: Path, revision: str) -> str:
    """Return the commit id of a revision. Raises CliError if there is none."""
    try:
        return _git_line(project, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{commit}}")
    except CliError:
        hint = "use a commit, branch or tag of the project's Git repository"
        with suppress(CliError):
            if _git_line(project, "rev-parse", "--is-shallow-repository") == "true":
                hint = "the clone is shallow: fetch it, or set `fetch-depth: 0` or `GIT_DEPTH: 0` in the pipeline"
        raise CliError(f"{revision} is not a revision of {project}; {hint}") from None


def _root(project: Path) -> Path:
    return Path(_git_line(project, "rev-parse", "--show-toplevel"))


def _git_line(project: Path, *arguments: str) -> str:
    return os.fsdecode(_git(project, *arguments)).removesuffix("\n")


def _git_entries(project: Path, *arguments: str) -> list[str]:
    """Return the output of a command with the option -z."""
    return os.fsdecode(_git(project, *arguments)).split("\0")[:-1]


def _git(project: Path, *arguments: str, index: Path | None = None) -> bytes:
    """Run Git and return its output. ``index`` replaces the repository's index file."""
    # A split index would write its shared part into the repository.
    command = ["git", "-c", "core.splitIndex=false", *arguments]
    environment = os.environ | ({"GIT_INDEX_FILE": str(index)} if index else {})
    try:
        result = subprocess.run(command, cwd=project, env=environment, capture_output=True, check=False)
    except OSError as error:
        raise CliError(f"cannot run git: {error.strerror}") from None
    if result.returncode:
        raise CliError(f"git {arguments[0]}: {' '.join(result.stderr.decode(errors='replace').split())}")
    return result.stdout
