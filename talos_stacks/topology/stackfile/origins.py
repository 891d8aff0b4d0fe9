"""Look up the file and line of a value in a stack's settings."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from talos_stacks.findings import Finding, Location, Path
from talos_stacks.project import PROJECT


@dataclass(frozen=True)
class ValueOrigins:
    """The line of each value, which is in the stack file unless ``inherited`` names a shared file for it."""

    stack_file: str
    lines: Mapping[Path, int] = field(default_factory=dict, repr=False)
    inherited: Mapping[Path, str] = field(default_factory=dict, repr=False)

    def location_of(self, path: Path) -> Location:
        """Return the file and line of a value, or of its nearest parent."""
        if str(path[0]).startswith(f"{PROJECT}:"):
            return Location(self.stack_file, self.lines.get(path))
        while path and path not in self.lines:
            path = path[:-1]
        return Location(self.inherited.get(path, self.stack_file), self.lines.get(path or ("cluster",)))

    def locate(self, finding: Finding) -> Finding:
        """Return a finding with the file and line of its value. A finding about another file stays as it is."""
        if not finding.location.is_in_stack_file or finding.location.file not in ("", self.stack_file):
            return finding
        origin = self.location_of(finding.location.path)
        return replace(finding, location=replace(finding.location, file=origin.file, line=origin.line or None))

    def locate_if_shared(self, finding: Finding) -> Finding:
        """Locate a finding if the stack has shared settings, so that the path alone does not tell the file."""
        return self.locate(finding) if self.inherited else finding
