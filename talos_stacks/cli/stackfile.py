"""A stack file for the commands: what it describes, without secrets, and the lines that faults are about.

Encrypted values stay encrypted: there is a mark in their place.
"""

import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from talos_stacks import findings
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stack import Stack
from talos_stacks.findings import Finding, mark
from talos_stacks.project import PROJECT
from talos_stacks.topology import stackfile
from talos_stacks.topology.stackfile import KEYS, PARTS

REHEARSED = "TALOS_STACKS_COPIES"
"""Names the folder with the copies of the stack files that the engine reads in a rehearsal."""


@dataclass(frozen=True)
class StackFile(Stack):
    """One stack file. `config` has the project's keys without its name; encrypted values in it are marks."""

    config: Mapping[str, Any] = field(repr=False)
    faults: tuple[Finding, ...] = ()
    """Values of the cluster and the foundation that the engine takes for something else than is written."""
    strange: tuple[str, ...] = ()
    """Keys beside `config` that the engine does not know."""
    lines: Mapping[findings.Path, int] = field(default_factory=dict, repr=False)
    """The lines of the file's and the project's keys, and of the values in the others by their places."""
    has_environment: bool = False
    """Whether more of its configuration comes from elsewhere, an environment of Pulumi's."""
    set_in_the_lab: frozenset[str] = frozenset()
    """The project's keys in the copy that a rehearsal has of it."""

    @property
    def has_cluster(self) -> bool:
        """Whether there is one; otherwise there is a foundation."""
        return "cluster" in self.config

    @property
    def cluster(self) -> Any:
        """The topology as it is in the file; raises CliError without one, and where the engine would read another."""
        if self.faults:
            raise CliError(self.told(self.faults))
        if not self.has_cluster:
            raise CliError(f"{self.path.name} has a foundation and no cluster: name the stack of a cluster")
        return self.config["cluster"]

    @property
    def patches(self) -> Path:
        """The patches."""
        return self.folder / "patches"

    @property
    def may_have_secrets(self) -> bool:
        """Whether any value is encrypted, or can be: the parts themselves never are."""
        return self.has_environment or not {*self.config, *self.set_in_the_lab} <= PARTS.keys()

    def lacks(self, key: str) -> bool:
        """Whether the program would not get a value for a key of the project."""
        return not (self.has_environment or key in self.config or key in self.set_in_the_lab)

    def located(self, finding: Finding) -> Finding:
        """A finding of this file with the line of what it is about, or of the nearest thing around it."""
        if not finding.place.is_in_a_stack_file or finding.place.file not in ("", self.path.name):
            return finding
        place = replace(finding.place, file=self.path.name, line=self.line_of(finding.place.path))
        return replace(finding, place=place)

    def told(self, findings: Iterable[Finding]) -> str:
        """A line for each finding, with its place."""
        return "\n".join(str(self.located(each)) for each in findings)

    def line_of(self, path: findings.Path) -> int | None:
        """The line of a value, or of the nearest thing around it."""
        if str(path[0]).startswith(f"{PROJECT}:"):
            return self.lines.get(path)
        while path and path not in self.lines:
            path = path[:-1]
        return self.lines.get(path or ("cluster",))


def read(name: str, folder: Path) -> StackFile:
    """Read `Pulumi.<name>.yaml` in a folder; raises CliError where there is none, and StackFileError."""
    try:
        written = stackfile.read(name, folder)
    except stackfile.NoStackError as error:
        raise CliError(str(error)) from None
    parts = [key for key in PARTS if key in written.config]
    if not parts:
        raise stackfile.without_cluster(written)
    for key in parts:
        if encrypted := next(_encrypted(written.config[key], key), None):
            message = (
                f"{encrypted} is encrypted, which would make a secret of the whole {key}; set the value as"
                ' a key of its own (`pulumi config set --secret`) and ask for it in a patch with secret("key")'
            )
            line = written.lines[(f"{PROJECT}:{key}",)]
            raise stackfile.StackFileError(written.path.name, line, message)
    return StackFile(
        name,
        written.path,
        {key: _marked(value, key) for key, value in written.config.items()},
        written.misread,
        tuple(key for key in written.top if key not in KEYS),
        written.lines,
        "environment" in written.top,
        _set_in_the_lab(name),
    )


def _set_in_the_lab(name: str) -> frozenset[str]:
    copies = os.environ.get(REHEARSED)
    try:
        return frozenset(stackfile.read(name, Path(copies)).config if copies else ())
    except stackfile.NoStackError:  # the rehearsal is another stack's
        return frozenset()


def _is_encrypted(value: Any) -> bool:
    return isinstance(value, dict) and set(value) == {"secure"}


def _encrypted(value: Any, path: str) -> Iterator[str]:
    if _is_encrypted(value):
        yield path
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _encrypted(item, f"{path}.{key}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _encrypted(item, f"{path}[{index}]")


def _marked(value: Any, key: str) -> Any:
    if _is_encrypted(value):
        return mark(key)
    if isinstance(value, dict):
        return {name: _marked(item, key) for name, item in value.items()}
    return [_marked(item, key) for item in value] if isinstance(value, list) else value
