"""Decide whether a job with credentials may use a pull request's files."""

import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

from talos_stacks.engine.pull_request.inputs import Inputs, Link, TreeInputs, is_always_taken, request_inputs, written
from talos_stacks.engine.pull_request.python_files import find_linked_code, find_new_package, is_python_path
from talos_stacks.engine.stack import project_name
from talos_stacks.findings import Finding, FindingsError, Location, show
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.layers import check_unwritten_file
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.migration.restricted_secrets import program_credentials, restricted_uses
from talos_stacks.project.revisions import is_inside
from talos_stacks.project.shared_files import SharedFileError, read_shared_file, reject_link
from talos_stacks.topology import TopologyError, load, stackfile
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile.document import StackDocument
from talos_stacks.topology.stackfile.layers import parse_layer
from talos_stacks.topology.stackfile.reading import read_clusters
from talos_stacks.topology.stackfile.review import REVIEW_HINT, changes_needing_review

_RESERVED_NAMES = frozenset(("", ".", "..", ".git"))
_SECRET_FUNCTION = re.compile(rb"\bsecret\b")
"""Matches every template that may call ``secret()``, also under another name."""
Plans = Mapping[str, list[Plan]]
"""The rendered clusters of each stack. The list is empty if the stack file has no valid cluster."""


def take_request(project: Path, source: str) -> None:
    """Put a request's files into the checkout, unless they need review. Raises CliError or FindingsError.

    Stack keys and templates can compute a secret's name, so each stack is rendered. That happens in the checkout
    itself, because a template could tell a copy from the project that the preview renders.
    """
    target, request = TreeInputs(project, "HEAD"), request_inputs(project, source)
    changes = accepted_changes(project, target, request)
    trusted = render_stacks(project)
    with written(project, _removed_files(target, request), changes):
        if findings := check_secret_uses(trusted, render_stacks(project), changes):
            raise FindingsError(findings)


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
    changes |= review.changed_files()
    findings += _check_only_data(project, target, changes, removed=_removed_files(target, request))
    if findings:
        raise FindingsError(list(dict.fromkeys(findings)))
    return changes


def _removed_files(target: Inputs, request: Inputs) -> list[str]:
    return sorted(filter(is_always_taken, set(target) - set(request)))


def _check_only_data(
    project: Path, target: Inputs, changes: Collection[str], *, removed: Collection[str]
) -> Iterator[Finding]:
    """Report the files that could be code for the program, and those in patches/ that are in no layer."""
    linked = set(find_linked_code(project, target, changes))
    for name in (*changes, *filter(is_python_path, removed)):
        folder, _, source = name.partition("/")
        if is_python_path(name) or name in linked:
            yield Finding(Location(show(name)), "may be Python code, which needs review before a preview", REVIEW_HINT)
        elif package := find_new_package(project, name):
            message = "a new folder that Python could import needs review before a preview"
            yield Finding(Location(show(package)), message, f"put the file into shared/, or {REVIEW_HINT}")
        elif folder == "patches" and source:
            yield from check_unwritten_file(source)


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


def render_stacks(project: Path) -> Plans:
    """Render the checkout's stacks as they are now. A stack that has only a foundation is left out."""
    plans: dict[str, list[Plan]] = {}
    for name in stackfile.names(project):
        try:
            clusters = [cluster.values for cluster in read_clusters(name, project)]
            if clusters or "foundation" not in stackfile.read(name, project).config:
                topologies = [load(cluster, stack=name) for cluster in clusters]
                plans[name] = [unchecked_plan(topology, project / "patches")[0] for topology in topologies]
        except stackfile.StackFileError, TopologyError:
            plans[name] = []
    return plans


def check_secret_uses(target: Plans, request: Plans, changes: Mapping[str, bytes]) -> list[Finding]:
    """Report the restricted uses of secrets that the request adds. ``changes`` has its new and changed files."""
    findings: list[Finding] = []
    for name, plans in request.items():
        for plan in plans:
            findings += _new_uses(target.get(name, ()), plan)
        if not plans:
            findings += _unchecked_templates(name, changes)
    return list(dict.fromkeys(findings))


def _new_uses(target: Sequence[Plan], plan: Plan) -> Iterator[Finding]:
    # The request may remove the node whose BMC has a secret, so the credentials of the target count too.
    credentials = program_credentials(plan.topology).union(*(program_credentials(old.topology) for old in target))
    trusted = {use for old in target for use in restricted_uses(old, credentials)}
    for use in restricted_uses(plan, credentials):
        if use in trusted:
            continue
        if use.secret in credentials:
            message = f"a pull request cannot read {use.secret}, a credential that only talos-stacks needs"
            yield Finding(use.location, message, "create a credential for the cluster, and store it under another name")
        elif use.secret:
            message = f"the secret {use.secret} is not in a field for secrets, which needs review before a preview"
            yield Finding(use.location, message, REVIEW_HINT)
        else:
            yield Finding(use.location, "may copy a secret, which needs review before a preview", REVIEW_HINT)


def _unchecked_templates(stack: str, changes: Mapping[str, bytes]) -> Iterator[Finding]:
    """A program may define the cluster in code, and then renders the templates that could not be rendered here."""
    for name, content in changes.items():
        if name.endswith(".j2") and _SECRET_FUNCTION.search(content):
            message = f"may read a secret, and needs review before a preview because {stack} has no valid cluster"
            hint = "fix what `talos-stacks check` reports; if a program defines the cluster, merge this separately"
            yield Finding(Location(show(name)), message, hint)


@dataclass
class SettingsReview:
    """Compares stacks one by one, and collects the shared files that they read on each side."""

    project: Path
    target: Inputs
    request: Inputs
    _old: dict[str, bytes] = field(default_factory=dict)
    _new: dict[str, bytes] = field(default_factory=dict)
    _unreadable: list[StackFileError] = field(default_factory=list)

    def compare(self, name: str, old: bytes, new: bytes) -> list[Finding]:
        """Return what needs review in one stack, even if only its shared files changed. Raises StackFileError."""
        try:
            before = StackDocument.parse(name, old).merged(self._read_old)
        except StackFileError as error:
            if old != new:
                raise
            self._unreadable.append(error)
            return []
        after = StackDocument.parse(name, new).merged(self._read_new)
        if old == new:  # the request is not to blame for what the target already has
            after = replace(after, misread=tuple(item for item in after.misread if item not in before.misread))
        return list(changes_needing_review(before, after, project_name(self.project)))

    def changed_files(self) -> dict[str, bytes]:
        """Return the shared files to write. Raises StackFileError if they could reach a stack that was not compared."""
        changed = {name: new for name, new in self._new.items() if new != self._old.get(name, self.target.get(name))}
        if changed and self._unreadable:
            raise self._unreadable[0]
        return changed

    def check_new_files(self) -> list[Finding]:
        """Report the files that only the request extends, if they may mean something to another program."""
        return [
            Finding(Location(show(name)), f"{reason} needs review before a preview", REVIEW_HINT)
            for name, content in self.changed_files().items()
            if name not in self._old and (reason := self._describe_risk(name, content))
        ]

    def _describe_risk(self, name: str, content: bytes) -> str:
        path = PurePosixPath(name)
        if os.path.lexists(self.project / name) or any((self.project / folder).is_file() for folder in path.parents):
            return "a change to a file that no stack extends yet"
        if any(part.startswith(".") for part in path.parts):
            return "a new hidden file"
        if not parse_layer(name, content).values.keys() <= cluster_keys({}).keys.keys():
            return "a new file with other keys than those of a cluster"
        return ""

    def _read_old(self, name: str) -> bytes:
        """Read from the checkout what Git's tree lacks, such as a file in a submodule."""
        content = self.target.get(name)
        self._old[name] = content if isinstance(content, bytes) else read_shared_file(self.project, name)
        return self._old[name]

    def _read_new(self, name: str) -> bytes:
        reject_link(self.project, name)
        content = self.request.get(name)
        if content is None and name not in self.target:
            content = self._old.get(name)
        if content is None:
            raise SharedFileError(hint="commit it")
        if isinstance(content, Link):
            raise SharedFileError("follows a link", "name its target")
        self._new[name] = content
        return content
