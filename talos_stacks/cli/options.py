"""The options that commands share, and the project and the stacks that they select."""

import os
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.environment import StackName
lazy from talos_stacks.core.console.terminal import warn
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.backend import decrypted_resources_if_available
lazy from talos_stacks.engine.cluster.context import ClusterContext, open_context
lazy from talos_stacks.engine.declaration import warn_of_caveats, with_declared_cluster
lazy from talos_stacks.engine.stack import project_name
lazy from talos_stacks.engine.stack_file import StackFile, read
lazy from talos_stacks.engine.stack_state import with_program_topology
lazy from talos_stacks.engine.workspace import projectfile
lazy from talos_stacks.lifecycle.updates.requirements import Requirements
lazy from talos_stacks.project import (
    StackRef,
    find_project,
    is_project,
    is_simulated,
    no_project_message,
    no_stack_file_message,
    stack_names,
)
lazy from talos_stacks.project.environment import restore_environment
lazy from talos_stacks.project.ignored_files import restore_ignored_files
lazy from talos_stacks.project.release import describe_newer_project

_ALLOWED_IN_NEWER_PROJECT = frozenset(
    {
        *("access", "doctor", "export", "kubeconfig", "lab", "login", "stacks", "status"),
        *("etcd decrypt", "etcd snapshot", "etcd status", "kubectl", "support", "talosctl"),
    }
)
"""The commands that an emergency may need, and in which this release changes no state, node or stack file."""


@dataclass(frozen=True, kw_only=True)
class Options:
    """The values of the shared options. A command that lacks one gets its default, and a subclass can add more."""

    project: Path | None = None
    stack_name: StackName | None = None
    all: bool = False
    yes: bool = False
    files_only: bool = False
    talosconfig: Path | None = None
    output: str = "text"
    cleanup: ExitStack = field(default_factory=ExitStack)
    """Holds what must last until the command ends."""

    @property
    def stack(self) -> str:
        """The short name of the stack that --stack names, or ""."""
        return self.stack_name.stack if self.stack_name else ""


def reject_with_all(options: Options, *names: str) -> None:
    """Raise CliError if --stack, or another of these options for one stack, is given together with --all."""
    for name in ("stack", *names):
        if getattr(options, name):
            raise CliError(f"--{name.replace('_', '-')} is for one stack; remove it or --all")


def prepare_project(options: Options, command: str) -> None:
    """Restore the schema. Raises CliError if a newer release has written the project, except for a few commands."""
    try:
        folder = project_folder(options)
    except CliError:  # The command reports that, if it needs a project.
        return
    problem = describe_newer_project(folder)
    if command != "update":  # An update renews the schema itself, after its question.
        restore_ignored_files(folder)
    if not problem:
        return
    if _ALLOWED_IN_NEWER_PROJECT.isdisjoint((command, command.split()[0])):
        raise CliError(problem)
    warn(problem)


def resolve_project(options: Options) -> Path:
    """Return the project folder: --project, or else the nearest project upward.

    Raises CliError if that is not a project, or if its Pulumi.yaml is invalid.
    """
    folder = project_folder(options)
    projectfile.check(folder)
    return folder.resolve()


def project_folder(options: Options) -> Path:
    """Return the project folder like ``resolve_project``, without reading its Pulumi.yaml."""
    if options.project is not None and not is_project(options.project):
        raise CliError(f"{options.project} is not a talos-stacks project: it needs a Pulumi.yaml named talos-stacks")
    folder = options.project or _nearest_project()
    if folder is None:
        raise CliError(no_project_message())
    return folder


def _nearest_project() -> Path | None:
    try:
        return find_project()
    except FileNotFoundError:
        raise CliError("the current directory no longer exists; change to another one") from None


def selected_stacks(options: Options, *, clusters: bool = True) -> tuple[StackFile, ...]:
    """Read the stack that --stack names, or else all stacks. With ``clusters``, "all" skips those without a cluster."""
    folder = resolve_project(options)
    files = (read(name, folder) for name in selected_stack_names(options))
    return tuple(file for file in files if options.stack or file.has_cluster or not clusters)


def declared_stacks(options: Options) -> tuple[StackFile, ...]:
    """Like ``selected_stacks``, with what the program declares in place of the files. Warns of what it cannot know."""
    stacks = selected_stacks(options, clusters=False)
    files = [with_declared_cluster(file, files_only=options.files_only) for file in stacks]
    for file in files:
        warn_of_caveats(file)
    return tuple(file for file in files if options.stack or file.has_cluster)


def selected_stack_names(options: Options) -> tuple[str, ...]:
    if options.stack:
        return (options.stack,)
    folder = resolve_project(options)
    names = stack_names(folder)
    if not names:
        raise CliError(no_stack_file_message(folder))
    return names


def named_stack(options: Options) -> str:
    """Return the short name of the stack that --stack or PULUMI_STACK names, or ""."""
    return options.stack or _stack_in_environment().stack


def _stack_in_environment() -> StackName:
    return StackName.parse(os.environ.get("PULUMI_STACK", ""))


def selected_organization(options: Options, command: str, *, has_project: bool) -> str:
    """Return the organization in --stack or PULUMI_STACK, or "". Raises CliError if they name another project."""
    name = options.stack_name
    if name is None and not options.all:
        name = _stack_in_environment()
    if name is None:
        return ""
    if name.project and has_project and name.project != (own := project_name(project_folder(options))):
        raise CliError(
            f"stack {name.organization}/{name.project}/{name.stack} belongs to the project {name.project}, but"
            f" Pulumi.yaml names {own}; use --stack {name.organization}/{name.stack}, or select that project's folder"
            " with --project"
        )
    if is_simulated() or command.split()[0] in ("lab", "rehearse"):  # a lab has its own state
        return ""
    return name.organization


def stack_for_hints(options: Options, *, has_project: bool) -> str:
    """Return the stack that --stack names, or "" if a suggested command would select it without that option."""
    name = options.stack_name
    if name is None or name == _stack_in_environment():
        return ""
    if name.organization or os.environ.get("PULUMI_STACK") or not has_project:
        return name.stack
    folder = options.project or _nearest_project()
    is_only_stack = folder is not None and stack_names(folder) == (name.stack,)
    return "" if is_only_stack else name.stack


def selected_stack_ref(options: Options, *, unasked: str = "") -> StackRef:
    """Return the stack that --stack or PULUMI_STACK names, or else the only one, without reading its file.

    Raises CliError if --yes, or the option ``unasked``, would change a stack that nobody has named or confirmed.
    """
    folder = project_folder(options).resolve()
    name = named_stack(options)
    if not name:
        name = _only_stack(folder)
        if flag := "--yes" if options.yes else unasked:
            raise CliError(f"{flag} changes the stack without asking, so name it: --stack {name}")
    return StackRef(name, folder / f"Pulumi.{name}.yaml")


def _only_stack(folder: Path) -> str:
    names = stack_names(folder)
    if not names:
        raise CliError(no_stack_file_message(folder))
    if len(names) > 1:
        raise CliError(f"the project has several stacks, so name one with --stack: {', '.join(names)}")
    return names[0]


def selected_stack(options: Options) -> StackFile:
    """Read the stack that --stack or PULUMI_STACK names, or else the only one."""
    name, folder = selected_stack_ref(options).name, resolve_project(options)
    restore_environment(folder)
    return read(name, folder)


def deployed_stack(options: Options) -> StackFile:
    """Return the selected stack with its program's topology. With --talosconfig, the state may be unreadable."""
    stack = selected_stack(options)
    if options.talosconfig:
        return with_program_topology(stack, decrypted_resources_if_available)
    return with_program_topology(stack)


def load_context(options: Options, requirements: Requirements | None = None) -> ClusterContext:
    """Return the selected cluster, whose gateway ports stay open until the command ends. Raises CliError."""
    return open_context(deployed_stack(options), requirements or Requirements(), options.cleanup, options.talosconfig)
