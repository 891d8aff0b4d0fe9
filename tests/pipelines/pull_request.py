"""Make a pull request in a test's repository, and take it."""

from collections.abc import Mapping
from pathlib import Path

from talos_stacks.cli.main import main
from tests.pipelines.gitlab import commit, git
from tests.projects import write_files


def propose(project: Path, files: Mapping[str, bytes]) -> None:
    """Commit these files and all other changes on the branch `request`, and return to `main`."""
    git(project, "checkout", "-b", "request")
    commit(write_files(project, dict(files)))
    git(project, "checkout", "main")


def take(project: Path, request: str = "request") -> int:
    return main(["take", "--yes", "--project", str(project), request])


def changed(project: Path) -> list[str]:
    return git(project, "status", "--short", "--untracked-files=all").splitlines()
