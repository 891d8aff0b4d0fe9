"""Ask the user's own program for its cluster, for the commands that work without Pulumi and without a state.

The program runs in a child process under Pulumi's mocks, until it creates its ``Cluster``. The other side is
``components/declaration.py``.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from talos_stacks.core.console.terminal import warn
from talos_stacks.engine.stack_file import IN_PROGRAM, StackFile
from talos_stacks.engine.workspace.projectfile import read_setting
from talos_stacks.findings import Finding, FindingsError, Location, format_path, join_names
from talos_stacks.project.own_code import PROGRAM
from talos_stacks.topology.stackfile import PARTS
from talos_stacks.topology.unknown_values import OutputKind, UnknownValues

_MANUAL = "docs/how-to/library-checks.md"
_MODULE = "talos_stacks.components.declaration"
_TIMEOUT = 300  # seconds
_HIDDEN_VARIABLES = ("PULUMI_", "TALOS_STACKS_")
"""The prefixes of Pulumi's credentials and config, and of the variables that instruct a real run."""
FAILURE_HINT = (
    "correct it, with the whole error that `talos-stacks preview` shows; if it needs real providers or secrets, leave"
    f" it out with --files-only ({_MANUAL})"
)

type Problem = tuple[str, int | None, str, str]
"""The file, line, message and hint of a finding."""


@dataclass(frozen=True)
class Declaration:
    """What a program passes to its ``Cluster``. All values are JSON."""

    cluster: Mapping[str, Any] | None = field(default=None, repr=False)
    """The topology in stack file form, with a substitute for each Output. None if there is no cluster."""
    is_in_stack_file: bool = False
    """Whether that is the stack file's topology."""
    patches: Mapping[str, str] = field(default_factory=dict, repr=False)
    secrets: Sequence[str] = ()
    """The names of the secrets that the cluster gets from elsewhere than the ``talos-stacks`` config namespace."""
    outputs: Sequence[tuple[Sequence[str | int], str]] = ()
    """The path of each Output in the topology, with the name of its ``OutputKind``."""
    substitutes: Sequence[str] = ()
    invented: Mapping[str, Sequence[str | int]] = field(default_factory=dict)
    """This and ``substitutes`` are the texts of ``UnknownValues``."""
    has_machines: bool = False
    """Whether the program creates the machines of its nodes."""
    calls: Sequence[str] = ()
    """The provider functions that the program has called. Mocks give them empty results."""
    problems: Sequence[Problem] = ()
    """Why the program has failed, or else the errors of the patches that are left out."""

    @property
    def unknown(self) -> UnknownValues:
        paths = {tuple(path): OutputKind[kind] for path, kind in self.outputs}
        invented = {text: tuple(path) for text, path in self.invented.items()}
        return UnknownValues(paths, frozenset(self.substitutes), invented)

    @property
    def errors(self) -> tuple[Finding, ...]:
        return tuple(Finding(Location(file, line), message, hint) for file, line, message, hint in self.problems)

    @property
    def caveats(self) -> Iterator[Finding]:
        """The warnings about what only a real run knows."""
        if self.outputs:
            names = join_names([format_path(path) for path in self.unknown.paths], limit=8)
            message = f"only an update knows the Outputs in {names}, so nothing that depends on them is checked"
            yield Finding(Location(PROGRAM), message, "`talos-stacks preview` checks those that exist already")
        if self.calls:
            message = f"got empty results from {join_names(self.calls, limit=3)}, because no provider runs here"
            yield Finding(Location(PROGRAM), message, "if the cluster depends on them, use `talos-stacks preview`")


def can_run_program(stack: StackFile) -> bool:
    """Return whether a stack has another program than the standard one, and that is the project's ``__main__.py``."""
    return stack.has_own_program and _is_main(stack.folder)


def needs_program(stack: StackFile) -> bool:
    """Return whether only a stack's program can know the topology, because its file has none."""
    return can_run_program(stack) and PARTS.keys().isdisjoint(stack.config)


def with_declared_cluster(stack: StackFile, project: Path | None = None, *, files_only: bool = False) -> StackFile:
    """Return the stack with the topology and the patches of its own program. Raises FindingsError if that fails.

    ``project`` has the virtual environment, if the stack is from a copy of a revision.
    """
    if files_only or not can_run_program(stack):
        return stack
    declared = read_declaration(stack, project, is_whole=project is None)
    if declared.cluster is None:
        return stack
    stack = replace(
        stack,
        misread_values=(*stack.misread_values, *declared.errors),
        program_patches=declared.patches,
        program_secrets=frozenset(declared.secrets),
        caveats=tuple(declared.caveats),
    )
    return stack if declared.is_in_stack_file else stack.with_declared_topology(declared.cluster, declared.unknown)


def warn_of_caveats(stack: StackFile) -> None:
    for caveat in stack.caveats:
        warn(f"{stack.name}: {caveat}")


def read_declaration(stack: StackFile, project: Path | None = None, *, is_whole: bool = False) -> Declaration:
    """Run a stack's program until it creates its cluster, or to its end. Raises FindingsError if it fails."""
    command = [_find_python(project or stack.folder), "-P", "-m", _MODULE, stack.name]
    command += ["--whole"] if is_whole else []
    environment = {name: value for name, value in os.environ.items() if not name.startswith(_HIDDEN_VARIABLES)}
    try:
        result = subprocess.run(
            command,
            cwd=stack.folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_TIMEOUT,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise _failure(f"has not ended within {_TIMEOUT} seconds under mocks", IN_PROGRAM) from None
    except OSError as error:
        raise _failure(f"cannot be run with {command[0]}: {error.strerror}", "run `talos-stacks doctor`") from None
    try:
        declared = Declaration(**json.loads(result.stdout))
    except ValueError, TypeError:  # What the program has printed is not shown, because it may be a secret.
        hint = "check with `talos-stacks doctor` that the project's environment has this release of talos-stacks"
        raise _failure(f"cannot be run with {command[0]}, which exits with {result.returncode}", hint) from None
    if declared.cluster is None and declared.problems:
        raise FindingsError(declared.errors)
    return declared


def _failure(message: str, hint: str) -> FindingsError:
    return FindingsError([Finding(Location(PROGRAM), message, hint)])


def _is_main(folder: Path) -> bool:
    """Return whether Pulumi runs the folder's ``__main__.py``. An inline program has none, or an unused one."""
    main = folder / str(read_setting(folder, "main") or ".")
    return (folder / PROGRAM).is_file() and main.resolve() in (folder.resolve(), (folder / PROGRAM).resolve())


def _find_python(project: Path) -> str:
    """Return the Python that has the program's packages."""
    python = project / str(read_setting(project, "runtime", "options", "virtualenv") or ".venv") / "bin/python"
    return str(python.absolute()) if python.exists() else sys.executable
