"""Simulate a stack whose topology or patches are in the user's program.

The lab replaces what belongs to the real cluster in its copy of a stack file, but it cannot edit a program. It
therefore supports a program's topology only if nothing in it needs that.
"""

from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, override

from talos_stacks.findings import FindingsError
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.simulator.stack import LabStack, read
lazy from talos_stacks.core.console.terminal import warn
lazy from talos_stacks.core.trees import find_value
lazy from talos_stacks.engine import stack_file
lazy from talos_stacks.engine.declaration import Declaration, can_run_program, needs_program, read_declaration
lazy from talos_stacks.topology.node_ranges import expand_nodes, mapping

# A dataclass evaluates its annotations, which would resolve the lazy imports.
type _Declaration = Declaration


@dataclass(frozen=True)
class DeclaredStack(LabStack):
    """A stack with what its program declares. ``cluster`` is empty if the program creates the machines."""

    declaration: _Declaration = field(kw_only=True, repr=False)

    @property
    @override
    def leaves_topology_to_program(self) -> bool:
        """Whether the real run may have other addresses than ``cluster``, so that the lab must be isolated."""
        return not self.declaration.is_in_stack_file

    @property
    @override
    def program_options(self) -> tuple[str, ...]:
        return ()


def _declared(stack: LabStack, declaration: Declaration) -> DeclaredStack:
    cluster = stack.cluster
    if not declaration.is_in_stack_file:
        cluster = {} if declaration.has_machines else mapping(expand_nodes(declaration.cluster).cluster)
    return DeclaredStack(stack.name, stack.path, cluster, stack.foundation, declaration=declaration)


def read_with_program(name: str, folder: Path) -> LabStack:
    """Read a stack, with what its own program declares. Raises LabError or StackError."""
    stack = read(name, folder)
    try:
        file = stack_file.read(name, folder)
    except FindingsError:  # `check` and the update report it.
        return stack
    try:
        declaration = read_declaration(file) if can_run_program(file) else Declaration()
    except FindingsError as error:
        if needs_program(file):
            raise LabError(str(error)) from None
        # The lab runs the program with Pulumi, and so fails itself if the cause is not the mocks.
        for finding in error.findings:
            warn(f"the lab has only what the stack file describes: {finding.location}: {finding.message}")
        return stack
    if declaration.cluster is None:
        return stack
    if not declaration.is_in_stack_file and (keys := list(_unsupported_keys(stack, declaration))):
        raise LabError(
            f"the program of {name} has {', '.join(keys)} in its topology, which the lab can replace only in a stack"
            " file; move the topology there, or check the change with `talos-stacks preview`"
            " (docs/how-to/library-checks.md#rehearse)"
        )
    return _declared(stack, declaration)


def read_if_program_allows(name: str, folder: Path, log: Callable[[str], None]) -> LabStack:
    """Like ``read_with_program``, but fall back to the file, because the real run may work where mocks do not."""
    try:
        return read_with_program(name, folder)
    except LabError as error:
        log(f"==> the lab has only what the stack file describes: {error}")
        return read(name, folder)


def _unsupported_keys(file: LabStack, declaration: Declaration) -> Iterator[str]:
    cluster = mapping(expand_nodes(declaration.cluster).cluster)
    stack = LabStack(file.name, file.path, cluster)
    if stack.platform != "bare-metal":
        yield f"the platform {stack.platform}"
    if stack.bmcs:
        yield "bmc"
    keys = ["kubeadm", "secrets.importFrom", "bootstrap"]
    keys += [] if is_enabled("LAB_HEALTH_CHECKS") else ["rollout.healthChecks"]
    yield from (key for key in keys if find_value(cluster, *key.split(".")))


def require_isolation(run: Run, stack: LabStack) -> None:
    """Raise LabError if a lab on loopback addresses gets a stack whose program may have any address and provider."""
    if stack.leaves_topology_to_program and not run.settings().get("sealed"):
        raise LabError(
            f"the program of {run.stack} has its topology, which needs an isolated network, but {run} runs without"
            f" one; stop it with `talos-stacks lab down --stack {run.stack}` and retry"
        )


def to_settings(stack: LabStack | None) -> dict[str, Any] | None:
    """Return what a lab stores of a stack's program, so that its other processes need not run that."""
    return asdict(stack.declaration) if isinstance(stack, DeclaredStack) else None


def read_current(run: Run) -> LabStack:
    """Read the lab's stack, with what its program has declared when the lab got it. Raises StackError."""
    return _read_stored(run, "root", "declaration")


def read_upcoming(run: Run) -> LabStack | None:
    """Read the version of the stack that was to be applied next when the lab started. Raises StackError."""
    return _read_stored(run, "upcoming", "upcoming_declaration") if run.settings().get("upcoming") else None


def _read_stored(run: Run, folder_key: str, declaration_key: str) -> LabStack:
    settings = run.settings()
    stack, stored = read(run.stack, Path(settings[folder_key])), settings.get(declaration_key)
    return _declared(stack, Declaration(**stored)) if stored else stack
