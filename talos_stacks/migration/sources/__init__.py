"""Read a running cluster, or the project or state of another tool: talosctl, talhelper, topf, OpenTofu or Pulumi."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from talos_stacks.findings import Finding
from talos_stacks.migration.sources.secrets import SourceSecrets
from talos_stacks.migration.talos import Machine


@dataclass(frozen=True, repr=False)
class Source:
    """The machines to import, the values that must stay secret, and warnings, such as about unused files."""

    machines: Sequence[Machine]
    secrets: SourceSecrets = field(default_factory=SourceSecrets)
    warnings: Sequence[Finding] = ()
