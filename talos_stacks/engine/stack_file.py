"""Read a stack file for the commands, with the line numbers that findings need.

Nothing is decrypted. Encrypted values are replaced with placeholders.
"""

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from talos_stacks import findings, topology
from talos_stacks.core.errors import CliError
from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE
from talos_stacks.findings import Finding, secret_placeholder
from talos_stacks.project import PROJECT, StackRef
from talos_stacks.project.own_code import PROGRAM, has_own_program
from talos_stacks.topology import stackfile
from talos_stacks.topology.stackfile import KEYS, PARTS
from talos_stacks.topology.stackfile.layers import ValueOrigins
from talos_stacks.topology.stackfile.syntax import is_encrypted
from talos_stacks.topology.unknown_values import ALL_KNOWN, UnknownValues

IN_PROGRAM = "if the program holds the topology, make changes there, and check them with `talos-stacks preview`"
"""The hint of a command that reads only the stack file."""


@dataclass(frozen=True)
class StackFile(StackRef):
    """A parsed stack file. `config` has the keys without the project prefix, and placeholders for encrypted values."""

    config: Mapping[str, Any] = field(repr=False)
    misread_values: tuple[Finding, ...] = ()
    """Values in the cluster and foundation that Pulumi reads differently from how they are written.

    An invalid patch of the program is one too, because no command may use the cluster without it.
    """
    unknown_keys: tuple[str, ...] = ()
    """Top-level keys that Pulumi does not know."""
    lines: Mapping[findings.Path, int] = field(default_factory=dict, repr=False)
    """The line of each top-level key, config key and nested value, by path."""
    has_environment: bool = False
    """Whether the stack imports more config from a Pulumi ESC environment."""
    lab_keys: frozenset[str] = frozenset()
    """The config keys in the lab's copy of this file, during a rehearsal."""
    inherited: Mapping[findings.Path, str] = field(default_factory=dict, repr=False)
    """The shared file of each value that the cluster inherits."""
    emptied: tuple[Finding, ...] = ()
    """The warnings about keys without a value that remove an inherited one."""
    has_own_program: bool = False
    """Whether the project has another program than the standard one, so that the file may lack the topology."""
    is_stored: bool = False
    """Whether the cluster is the one that the program's last update has stored in the state, and not the file's."""
    exported: Sequence[Mapping[str, Any]] | None = field(default=None, repr=False, compare=False)
    """The decrypted state, if it was read in search of that cluster. This saves the command a second export."""
    program_patches: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The texts of the patches that the program passes, by path, if the state or the program was read."""
    program_secrets: frozenset[str] = frozenset()
    """The names of the secrets that the program passes."""
    is_declared: bool = False
    """Whether the cluster is the one that the program has declared under mocks, and not the file's."""
    unknown: UnknownValues = ALL_KNOWN
    """The values of that cluster that only substitute for Outputs."""
    caveats: tuple[Finding, ...] = ()
    """The warnings about what the program could not know under mocks."""

    def with_declared_topology(self, cluster: Mapping[str, Any], unknown: UnknownValues) -> Self:
        """Return the stack with the topology that the program has now. Only the file's own keys keep their lines."""
        own = {path: line for path, line in self.lines.items() if self._is_own_key(path)}
        config = {**self.config, "cluster": cluster}
        return replace(self, config=config, lines=own, inherited={}, emptied=(), is_declared=True, unknown=unknown)

    def _is_own_key(self, path: findings.Path) -> bool:
        return bool(path) and (":" in str(path[0]) or path[0] in ("foundation", *self.unknown_keys))

    def with_stored_cluster(self, cluster: Mapping[str, Any], patches: Mapping[str, str]) -> Self:
        """Return the stack with the program's topology in place of all that the file says about the cluster."""
        config = {**self.config, "cluster": cluster}
        return replace(
            self, config=config, misread_values=(), lines={}, inherited={}, is_stored=True, program_patches=patches
        )

    def without_secrets(self) -> Self:
        """Return the stack for a command that uses no secret of the config, so that Pulumi need not decrypt that.

        Those secrets are then not masked, so the command must print no text from a node or a platform.
        """
        config = {key: value for key, value in self.config.items() if key in PARTS}
        return replace(self, config=config, has_environment=False, lab_keys=frozenset())

    @property
    def origins(self) -> ValueOrigins:
        """The file and line of each value."""
        return ValueOrigins(self.path.name, self.lines, self.inherited)

    @property
    def has_cluster(self) -> bool:
        """Whether the stack has a cluster. If not, it has a foundation, or only its program knows the cluster."""
        return "cluster" in self.config

    @property
    def cluster(self) -> Any:
        """The raw topology. Raises CliError if there is none, or if Pulumi would misread a value."""
        if self.misread_values:
            raise CliError(self.format_findings(self.misread_values))
        if self.has_cluster:
            return self.config["cluster"]
        if "foundation" in self.config:
            problem = "has a foundation but no cluster; choose a stack with a cluster"
        else:
            problem = "has no cluster"
        raise CliError("\n".join([f"{self.path.name} {problem}", *self.program_hints]))

    @property
    def program_hints(self) -> list[str]:
        """The lines that follow the errors in the file's cluster, because a program may complete or replace it."""
        if self.is_stored or self.is_declared or self.program_patches or not self.has_own_program:
            return []
        if self.exported is None:
            return [f"this command reads only the stack file; {IN_PROGRAM}"]
        return ["if the program holds the topology, this command needs a `talos-stacks up` first, and the Pulumi state"]

    @property
    def patches(self) -> Path:
        return self.folder / "patches"

    @property
    def may_have_secrets(self) -> bool:
        """Whether the config may have encrypted values. The cluster and the foundation never do."""
        return self.has_environment or not {*self.config, *self.lab_keys} <= PARTS.keys()

    def is_missing(self, key: str) -> bool:
        """Return whether a config key is certain to be unset when the program runs."""
        return not (self.has_environment or key in {*self.config, *self.lab_keys, *self.program_secrets})

    def locate(self, finding: Finding) -> Finding:
        """Return a finding with the file and line of its value, or of the nearest parent."""
        location = finding.location
        if not self.is_declared or self._is_own_key(location.path):
            return self.origins.locate(finding)
        if location.is_in_stack_file:
            location = replace(location, file=PROGRAM)
        message, hint, value = map(self.unknown.mask, (finding.message, finding.hint, finding.value))
        return replace(finding, location=location, message=message, hint=hint, value=value)

    def format_findings(self, findings: Iterable[Finding]) -> str:
        return "\n".join(str(self.locate(finding)) for finding in findings)


def read(name: str, folder: Path) -> StackFile:
    """Read `Pulumi.<name>.yaml` from a folder. Raises CliError if it is missing, and StackFileError if invalid."""
    try:
        parsed = stackfile.read(name, folder)
    except stackfile.NoStackError as error:
        raise CliError(str(error)) from None
    parts = [key for key in PARTS if key in parsed.config]
    is_own_program = has_own_program(folder)
    if not parts and not is_own_program:
        raise stackfile.missing_cluster_error(parsed)
    for key in parts:
        if encrypted := next(_encrypted_paths(parsed.config[key], key), None):
            message = (
                f"{encrypted} is encrypted, which would make the whole {key} a secret; store the value under"
                ' its own key (`talos-stacks pulumi config set --secret`) and use it in a patch with secret("key")'
            )
            line = parsed.lines[(f"{PROJECT}:{key}",)]
            raise stackfile.StackFileError(parsed.path.name, line, message)
    return StackFile(
        name,
        parsed.path,
        {key: _with_placeholders(value, key) for key, value in parsed.config.items()},
        parsed.misread,
        tuple(key for key in parsed.top if key not in KEYS),
        parsed.lines,
        "environment" in parsed.top,
        _lab_config_keys(name),
        parsed.inherited,
        parsed.emptied,
        is_own_program,
    )


def read_topology(stack: StackFile) -> topology.Topology:
    try:
        return topology.load(stack.cluster, stack=stack.name, unknown=stack.unknown)
    except topology.TopologyError as error:
        raise CliError("\n".join([stack.format_findings(error.findings), *stack.program_hints])) from None


def has_encrypted_values(stack: StackFile) -> bool:
    """Return whether Pulumi has encrypted a value in the stack file."""
    return any(_encrypted_paths(dict(stackfile.read(stack.name, stack.folder).config), "config"))


def _lab_config_keys(name: str) -> frozenset[str]:
    copies = os.environ.get(LAB_COPIES_VARIABLE)
    try:
        return frozenset(stackfile.read(name, Path(copies)).config if copies else ())
    except stackfile.NoStackError:  # the rehearsal is of another stack
        return frozenset()


def _encrypted_paths(value: Any, path: str) -> Iterator[str]:
    if is_encrypted(value):
        yield path
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _encrypted_paths(item, f"{path}.{key}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _encrypted_paths(item, f"{path}[{index}]")


def _with_placeholders(value: Any, key: str) -> Any:
    if is_encrypted(value):
        return secret_placeholder(key)
    if isinstance(value, dict):
        return {name: _with_placeholders(item, key) for name, item in value.items()}
    return [_with_placeholders(item, key) for item in value] if isinstance(value, list) else value
