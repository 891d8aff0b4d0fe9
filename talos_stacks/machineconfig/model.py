"""The rendered patch."""

import os
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE
from talos_stacks.findings import Finding


@dataclass(frozen=True)
class Patch:
    """One patch file rendered for one node, as input for Talos's strategic merge."""

    source: str
    """The file's path below patches/."""
    text: str = field(repr=False)
    secrets: frozenset[str] = frozenset()
    """The names that the file passed to ``secret()``. The text has placeholders until their values are filled in."""
    lines: tuple[int, ...] = field(default=(), repr=False)
    """For each line of the text, the line of the file that it came from."""
    deprecations: tuple[Finding, ...] = field(default=(), repr=False, compare=False)
    """A warning for each deprecated template variable that the file used."""
    is_built_in: bool = False
    """Whether the file is in the package rather than in the project."""
    is_withheld: bool = False
    """Whether no node gets the patch, because its objects are written through the Kubernetes API."""

    @property
    def file(self) -> str:
        """The file's path in the project. For a built-in patch, this is the path that would override it."""
        return project_path(self.source)

    @property
    def is_secret(self) -> bool:
        """Whether the patch uses a secret."""
        return bool(self.secrets)

    def line(self, line: int | None) -> int | None:
        """Map a line of the text to its line in the file. Both start at 1."""
        if line is None or not self.lines:
            return line
        return self.lines[min(line, len(self.lines)) - 1]


def project_path(source: str) -> str:
    """Convert a path below patches/ to a path in the project."""
    return f"patches/{source}"


def redact_finding(finding: Finding, message: str, patches: Iterable[Patch]) -> Finding:
    """Replace the text of a finding that may contain a secret's real value. Its location is kept."""
    names = {name for patch in patches if patch.file == finding.location.file for name in patch.secrets}
    secret = " or ".join(sorted(names)) or "the secret"
    hint = f"set {secret} to a value in the format the patch expects"
    if os.environ.get(LAB_COPIES_VARIABLE):
        message = f"fails with the lab's own value for {secret}, which says nothing about the real one"
        name = secret if len(names) == 1 else "NAME"
        hint = f"give the lab an example value with `talos-stacks pulumi config set --secret {name}`"
    return replace(finding, message=message, hint=hint, value="")
