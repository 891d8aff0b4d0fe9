"""Judge a pull request's stack files and shared files by the settings that each stack would get."""

import os
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

from talos_stacks.cli.commands.take.inputs import Inputs, Link
from talos_stacks.engine.stack import project_name
from talos_stacks.findings import Finding, Location, show
from talos_stacks.project.shared_files import SharedFileError, read_shared_file, reject_link
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile.document import StackDocument
from talos_stacks.topology.stackfile.layers import parse_layer
from talos_stacks.topology.stackfile.review import REVIEW_HINT, changes_needing_review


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
