"""Decide whether a job with credentials may use a pull request's files."""

from pathlib import Path, PurePosixPath

from talos_stacks.cli.commands.take.inputs import Inputs, Link
from talos_stacks.cli.project.revisions import is_inside
from talos_stacks.findings import Finding, FindingsError, Location, show
from talos_stacks.pulumi_cli.stack import project_name
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile.document import StackDocument
from talos_stacks.topology.stackfile.review import REVIEW_HINT, changes_needing_review

_RESERVED_NAMES = frozenset(("", ".", "..", ".git"))


def accepted_changes(project: Path, target: Inputs, request: Inputs) -> dict[str, bytes]:
    """Return the content to write for each new or changed file. Raises FindingsError with all that needs review."""
    changes: dict[str, bytes] = {}
    findings: list[Finding] = []
    for name, content in request.items():
        try:
            _check_path(project, name, request)
            if content != target.get(name):
                changes[name] = _accepted_content(project, name, target.get(name), content)
        except StackFileError:  # no review makes such a file valid
            raise
        except FindingsError as error:
            findings += error.findings
    if findings:
        raise FindingsError(findings)
    return changes


def _check_path(project: Path, name: str, request: Inputs) -> None:
    is_below_link = any(str(parent) in request for parent in PurePosixPath(name).parents)
    if is_below_link or not _RESERVED_NAMES.isdisjoint(name.lower().split("/")):
        raise _rejection(name, "is not a plain path in the project", "rename it")
    if _is_stack_file(name) and is_inside(project / name, project / "patches"):
        raise _rejection(name, "is a link into patches/, which any pull request may change", "make it a regular file")


def _accepted_content(project: Path, name: str, old: bytes | Link | None, new: bytes | Link) -> bytes:
    if isinstance(new, Link):
        raise _rejection(name, f"the link to {show(new.target)} needs review before a preview")
    if not _is_stack_file(name):
        return new
    if not isinstance(old, bytes):
        raise _rejection(name, "a new stack file needs review before a preview")
    document = StackDocument.parse(name, new)
    if findings := list(changes_needing_review(StackDocument.parse(name, old), document, project_name(project))):
        raise FindingsError(findings)
    return document.canonical()


def _is_stack_file(name: str) -> bool:
    return name.startswith("Pulumi.")


def _rejection(name: str, message: str, hint: str = REVIEW_HINT) -> FindingsError:
    return FindingsError([Finding(Location(show(name)), message, hint)])
