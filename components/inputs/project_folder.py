"""Find the folder with the patches. In a wrong one, an update would remove the user's patches from every node."""

from pathlib import Path

import pulumi

from talos_stacks.engine.invocation import invocations
from talos_stacks.project import is_project
from talos_stacks.project.release import describe_newer_project

from ..runtime.registry import current_program
from ..runtime.sdk import is_inline_program

PROJECT = Path.cwd()
"""The folder in which Pulumi has started the program. An inline program of the Automation API has none."""
_FIX = "pass the folder that contains patches/ as `folder` to ClusterArgs or load_stack"


def project_folder() -> Path:
    """Return where this run looks up patches and relative paths. Raises ``pulumi.RunError`` if that is uncertain."""
    program = current_program()
    if program.folder is None:
        program.folder = _inline_folder() if is_inline_program() else PROJECT
    return program.folder


def use_project_folder(folder: str | Path | None) -> None:
    """Set the folder for the rest of this run, unless it is None. Raises ``pulumi.RunError`` if it has no project."""
    if folder is not None:
        current_program().folder = _require_project(Path(folder).resolve(), "folder")


def reject_newer_project() -> None:
    """Raise ``pulumi.RunError`` if a newer release has written the project's files."""
    if problem := describe_newer_project(project_folder()):
        raise pulumi.RunError(f"nothing was changed: {problem}")


def _inline_folder() -> Path:
    folder = _require_project(Path.cwd(), "the working directory of this inline program")
    for command in invocations(pulumi.get_stack()):
        if command.folder and command.folder != folder and (command.folder / "patches").is_dir():
            raise pulumi.RunError(
                f"nothing was changed: this inline program runs in {folder}, but its work_dir {command.folder} has"
                f" other patches; {_FIX}"
            )
    return folder


def _require_project(folder: Path, source: str) -> Path:
    if not is_project(folder) and not (folder / "patches").is_dir():
        raise pulumi.RunError(
            f"nothing was changed: {source} is {folder}, which has neither patches/ nor a talos-stacks project;"
            f" {_FIX}, or create an empty patches/ there"
        )
    return folder
