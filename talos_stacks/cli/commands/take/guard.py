"""Decide whether a job with credentials may use a pull request's files."""

from pathlib import Path, PurePosixPath

from talos_stacks.cli.commands.take.inputs import Inputs, Link, is_always_taken
from talos_stacks.cli.commands.take.settings import SettingsReview
from talos_stacks.cli.project.revisions import is_inside
from talos_stacks.findings import Finding, FindingsError, Location, show
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile.document import StackDocument
from talos_stacks.topology.stackfile.review import REVIEW_HINT

_RESERVED_NAMES = frozenset(("", ".", "..", ".git"))


def accepted_changes(project: Path, target: Inputs, request: Inputs) -> dict[str, bytes]:
    """Return the content to write for each new or changed file. Raises FindingsError with all that needs review."""
    changes: dict[str, bytes] = {}
    findings: list[Finding] = []
    review = SettingsReview(project, target, request)
    for name in filter(is_always_taken, request):
        content = request[name]
        try:
            _check_path(project, name, request)
            if content != target.get(name):
                changes[name] = _accepted_content(name, target.get(name), content)
            if _is_stack_file(name):
                path = project / name
                findings += review.compare(name, _follow(path, target[name]), _follow(path, content))
        except StackFileError:  # no review makes such a file valid
            raise
        except FindingsError as error:
            findings += error.findings
    findings += review.check_new_files()
    if findings:
        raise FindingsError(findings)
    return changes | review.changed_files()


def _check_path(project: Path, name: str, request: Inputs) -> None:
    is_below_link = any(str(parent) in request for parent in PurePosixPath(name).parents)
    if is_below_link or not _RESERVED_NAMES.isdisjoint(name.lower().split("/")):
        raise _rejection(name, "is not a plain path in the project", "rename it")
    if _is_stack_file(name) and is_inside(project / name, project / "patches"):
        raise _rejection(name, "is a link into patches/, which any pull request may change", "make it a regular file")


def _accepted_content(name: str, old: bytes | Link | None, new: bytes | Link) -> bytes:
    if isinstance(new, Link):
        raise _rejection(name, f"the link to {show(new.target)} needs review before a preview")
    if not _is_stack_file(name):
        return new
    if not isinstance(old, bytes):
        raise _rejection(name, "a new stack file needs review before a preview")
    return StackDocument.parse(name, new).canonical()


def _follow(path: Path, content: bytes | Link) -> bytes:
    """Return a stack file's content. A link is the same in the request, so the checkout has its target."""
    if isinstance(content, bytes):
        return content
    return path.read_bytes() if path.is_file() else b""


def _is_stack_file(name: str) -> bool:
    return name.startswith("Pulumi.")


def _rejection(name: str, message: str, hint: str = REVIEW_HINT) -> FindingsError:
    return FindingsError([Finding(Location(show(name)), message, hint)])
