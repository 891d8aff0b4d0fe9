"""Inspect the Pulumi command that runs this program: its operation, its flags and the resources that it selects.

Pulumi tells a program none of these, so they come from its command line. The selection of a partial update follows
Pulumi's pkg/resource/deploy/step_generator.go.
"""

import contextlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

lazy import psutil

from talos_stacks.core import tokens
from talos_stacks.engine.flags import (
    EXCLUDE_FLAGS,
    SELECTING_FLAGS,
    STACK_FLAGS,
    TARGET_FLAGS,
    flag_values,
    parse_arguments,
    values_in_variables,
    without_flag,
)
from talos_stacks.engine.processes import may_have_children
from talos_stacks.state import StateIndex, StateResource

_OPERATIONS = {
    **dict.fromkeys(("up", "update"), "up"),
    **dict.fromkeys(("preview", "pre"), "preview"),
    **dict.fromkeys(("destroy", "down", "dn"), "destroy"),
    "refresh": "refresh",
    "watch": "watch",
    "import": "import",
}
"""The commands that can run a program or configure a stack's providers, by name and alias."""
_ENGINE_ADDRESS = re.compile(r"127\.0\.0\.1:\d+")
"""The last argument of every plugin that Pulumi starts (``buildPluginArguments`` in pkg/resource/plugin/plugin.go)."""
UNKNOWN_COMMAND = (
    "nothing was changed: the command line of Pulumi cannot be found, so the guards cannot check its operation or flags"
    " such as --target and --replace; run `pulumi up`, `preview`, `refresh` or `destroy` as the same user and in the"
    " same container as the program, and let Pulumi start its language host and providers itself"
    " (docs/how-to/deploy.md#plain-pulumi)"
)


@dataclass(frozen=True)
class Invocation:
    """A running Pulumi command."""

    arguments: Sequence[str]
    folder: Path | None
    """Its working directory, unless it belongs to another user."""
    pid: int = 0
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Its variables. An inline program does not inherit them, because it is not a child of Pulumi."""
    started: float | None = None
    """When it started, in seconds since the epoch."""

    @property
    def operation(self) -> str | None:
        """The command without its aliases, or None if it is none of those that change or preview a stack."""
        for flag, word in parse_arguments(self.arguments):
            if not flag and word in _OPERATIONS:
                return _OPERATIONS[word]
        return None

    @property
    def client(self) -> str:
        """The address of the inline program that it runs, or ""."""
        return ["", *self.values("--client")][-1]

    def values(self, *flags: str) -> Iterator[str]:
        """Yield the values that any of these flags has on the command line."""
        yield from flag_values(self.arguments, *flags)


def invocations(stack: str | None = None) -> list[Invocation]:
    """Return the command that started this program, or those that an inline program of the Automation API started.

    One process can run the inline programs of several stacks at once. ``stack`` selects among them. The name of a
    process decides nothing, because Pulumi's executable can have any name, and a wrapper can have the name ``pulumi``.
    """
    process = psutil.Process()
    inline = _inline_invocations(process, stack) if may_have_children() else []
    return inline or list(_invocations_of(_engine_above(process)))


def option_values(*flags: str, stack: str | None = None) -> list[str]:
    """Return the values of repeatable flags, including those in the variables that Pulumi accepts for them."""
    commands = invocations(stack)
    environment = dict(os.environ)
    for command in commands:
        environment.update(command.environment)
    from_flags = [value for command in commands for value in command.values(*flags)]
    return values_in_variables(flags, environment) + from_flags


def is_enabled(*flags: str, stack: str | None = None) -> bool:
    """Return whether a switch is on. Its last value counts, and the command line overrides the variable."""
    values = option_values(*flags, stack=stack)
    is_flag = any(list(command.values(*flags)) for command in invocations(stack))
    # Pulumi ignores a variable with any other value, such as "yes".
    true_values = ("", "true", "t", "1") if is_flag else ("true", "1")
    return bool(values) and values[-1].lower() in true_values


def is_partial_update(stack: str) -> bool:
    """Return whether Pulumi was told to leave some resources alone."""
    return bool(option_values(*SELECTING_FLAGS, stack=stack))


def is_refreshing(stack: str) -> bool:
    """Return whether Pulumi was told to refresh the state before it runs the program."""
    return is_enabled("--refresh", "-r", stack=stack)


def _inline_invocations(process: psutil.Process, stack: str | None) -> list[Invocation]:
    """Return the innermost command for each inline program, because a wrapper can add flags and variables."""
    by_client: dict[str, Invocation] = {}
    for command in _invocations_of(process.children(recursive=True)):  # Parents come before their children.
        stacks = [name.rpartition("/")[2] for name in command.values(*STACK_FLAGS)]
        if not command.client or (stack is not None and stack not in stacks):
            continue
        outer = by_client.get(command.client)
        # While Pulumi starts a plugin, it briefly has a child that is a copy of itself.
        is_copy = outer and (outer.arguments, outer.environment) == (command.arguments, command.environment)
        if not is_copy:
            by_client[command.client] = command
    return list(by_client.values())


def _engine_above(process: psutil.Process) -> list[psutil.Process]:
    """Return the process, if any, that has started the plugin to which this process belongs.

    A language host or a provider has the engine's address in its arguments, and so has each wrapper around it.
    """
    lineage = [process, *process.parents()]
    commands = [_command_line(member) for member in lineage]
    address = next((words[-1] for words in commands if words and _ENGINE_ADDRESS.fullmatch(words[-1])), None)
    if address is None:
        return []
    outermost = max(index for index, words in enumerate(commands) if address in " ".join(words))
    return lineage[outermost + 1 : outermost + 2]


def _command_line(process: psutil.Process) -> list[str]:
    try:
        return process.cmdline()
    except psutil.Error:  # it has exited, or belongs to another user
        return []


def _invocations_of(processes: Iterable[psutil.Process]) -> Iterator[Invocation]:
    for process in processes:
        arguments = _command_line(process)[1:]
        if Invocation(arguments, None).operation:
            with contextlib.suppress(psutil.NoSuchProcess):
                details = process.as_dict(["cwd", "environ", "create_time"])
                folder = Path(details["cwd"]) if details["cwd"] else None
                yield Invocation(
                    arguments,
                    folder,
                    pid=process.pid,
                    environment=details["environ"] or {},
                    started=details["create_time"],
                )


def replace_targets() -> list[str]:
    """Return the URNs and URN patterns to replace."""
    return option_values("--replace", "--target-replace")


def is_replacement_requested(resource: StateResource, targets: Iterable[str]) -> bool:
    """Return whether a resource is tainted, or is among the ``replace_targets``."""
    return resource.is_tainted or is_targeted(resource.urn, targets)


def named_for_replacement(flags: Sequence[str], state: StateIndex) -> list[StateResource]:
    """Return the resources whose URNs the options of an update give to ``--replace``."""
    urns = flag_values(flags, "--replace")
    return [item for item in state if item.urn in urns and not item.is_superseded]


def tolerating_deletion(flags: Sequence[str], state: StateIndex) -> list[str]:
    """Return the options of an update, with a pattern for each platform resource that it is to replace.

    The update's refresh drops a resource that is gone. Pulumi then rejects its URN, but not a pattern that matches only
    that URN (``checkTargets`` in pkg/resource/deploy/deployment_executor.go), and creates the resource again.
    """
    for item in named_for_replacement(flags, state):
        if item.package not in tokens.NODE_PACKAGES:
            pattern = item.urn.replace("urn:pulumi:", "urn:pulumi*:", 1)
            flags = [*without_flag(flags, "--replace", item.urn), "--replace", pattern]
    return list(flags)


def is_targeted(urn: str, targets: Iterable[str]) -> bool:
    """Return whether a target matches. As in Pulumi, ``*`` stands for any text without a colon, and ``**`` for any."""
    patterns = (re.escape(target).replace(r"\*\*", ".*").replace(r"\*", "[^:]*") for target in targets)
    return any(re.fullmatch(pattern, urn) for pattern in patterns)


@dataclass(frozen=True)
class Selection:
    """The URNs and URN patterns that an update targets or excludes."""

    patterns: Sequence[str]
    is_exclusion: bool
    has_dependents: bool
    """Whether the flags extend to dependents. Those are unknown until all resources have been registered."""

    def may_include(self, urn: str) -> bool:
        """Return whether Pulumi might act on a resource."""
        is_named = is_targeted(urn, self.patterns)
        return not is_named if self.is_exclusion else is_named or self.has_dependents

    def may_skip(self, urn: str) -> bool:
        """Return whether Pulumi might leave a resource alone."""
        is_named = is_targeted(urn, self.patterns)
        return is_named or self.has_dependents if self.is_exclusion else not is_named

    def includes_all_within(self, component: str) -> bool:
        """Return whether Pulumi acts on every present and future child of the components with this type token."""
        if not self.is_exclusion:
            return "**" in self.patterns
        return not self.has_dependents and not any("*" in urn or component in urn for urn in self.patterns)


def current_selection(stack: str) -> Selection | None:
    """Return the selection of the running Pulumi command, or None for a whole update."""
    if targets := option_values(*TARGET_FLAGS, stack=stack):
        return Selection(targets, is_exclusion=False, has_dependents=is_enabled("--target-dependents", stack=stack))
    if excluded := option_values(*EXCLUDE_FLAGS, stack=stack):
        return Selection(excluded, is_exclusion=True, has_dependents=is_enabled("--exclude-dependents", stack=stack))
    return None
