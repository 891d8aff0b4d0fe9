"""Extract a Git revision to a temporary directory, without touching the working tree."""

import io
import os
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from talos_stacks.cli.errors import CliError


@contextmanager
def tree(project: Path, revision: str | None) -> Iterator[Path]:
    """Yield a temporary directory with a revision's files, or the project itself for None. Raises CliError."""
    if revision is None:
        yield project
        return
    archive = _git(project, "archive", "--format=tar", _resolve_commit(project, revision))
    with tempfile.TemporaryDirectory(prefix="talos-stacks-") as name:
        folder = Path(name)
        (folder / "patches").mkdir()
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            if escaping := extract(tar, folder):
                raise CliError(f"{revision}: {escaping} is a link that points outside the repository")
        yield folder


def extract(archive: tarfile.TarFile, folder: Path) -> str | None:
    """Write an archive's files and the links that the program reads into a folder that has no links.

    Return the name of the first member that points outside the folder, or None. Nothing is written outside it: links
    are created last, so no write follows one. The extraction filters of tarfile need Python 3.11.4.
    """
    # A link may point to any file in the repository, so all regular files are needed.
    members = [member for member in archive if member.isfile() or (member.issym() and _is_project_input(member.name))]
    for member in members:
        path = folder / member.name
        if not _is_inside(path, folder):
            return member.name
        path.parent.mkdir(parents=True, exist_ok=True)
        if member.isfile() and (content := archive.extractfile(member)):
            path.write_bytes(content.read())
    links = [member for member in members if member.issym()]
    for link in links:
        (folder / link.name).symlink_to(link.linkname)
    return next((link.name for link in links if not _is_inside(folder / link.name, folder)), None)


def _is_inside(path: Path, folder: Path) -> bool:
    # Before Python 3.13, Path.resolve raises RuntimeError for a loop of links.
    return Path(os.path.realpath(path)).is_relative_to(folder.resolve())


def _is_project_input(name: str) -> bool:
    return name.startswith("patches/") or ("/" not in name and name.startswith("Pulumi.") and name.endswith(".yaml"))


def _resolve_commit(project: Path, revision: str) -> str:
    try:
        return (
            _git(project, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{commit}}")
            .decode()
            .strip()
        )
    except CliError:
        hint = "use a commit, branch or tag of the project's Git repository"
        raise CliError(f"{revision} is not a revision of {project}; {hint}") from None


def _git(project: Path, *arguments: str) -> bytes:
    command = ["git", *arguments]
    try:
        result = subprocess.run(command, cwd=project, capture_output=True, check=False)
    except OSError as error:
        raise CliError(f"cannot run git: {error.strerror}") from None
    if result.returncode:
        raise CliError(f"git {arguments[0]}: {' '.join(result.stderr.decode(errors='replace').split())}")
    return result.stdout
