"""Inspect the Pulumi command that runs this program. Pulumi tells a program neither its operation nor its targets."""

import contextlib
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from talos_stacks.pulumi_cli.flags import (
    SELECTING_FLAGS,
    STACK_FLAGS,
    flag_values,
    parse_arguments,
    values_in_variables,
)

_OPERATIONS = {
    **dict.fromkeys(("up", "update"), "up"),
    **dict.fromkeys(("preview", "pre"), "preview"),
    **dict.fromkeys(("destroy", "down", "dn"), "destroy"),
    "refresh": "refresh",
    "watch": "watch",
}
"""The commands that can run a program, by name and alias."""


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
        """The command without its aliases, or None if it runs no program."""
        for flag, word in parse_arguments(self.arguments):
            if not flag and word in _OPERATIONS:
                return _OPERATIONS[word]
        return None

    def values(self, *flags: str) -> Iterator[str]:
        """Yield the values that any of these flags has on the command line."""
        yield from flag_values(self.arguments, *flags)


def invocations(stack: str | None = None) -> list[Invocation]:
    """Return the command that started this program, or those that an inline program of the Automation API started.

    One process can run the inline programs of several stacks at once. ``stack`` selects among them.
    """
    process = psutil.Process()
    inline = [command for command in _invocations_of(process.children()) if _is_inline(command, stack)]
    return inline or list(_invocations_of(process.parents()))[:1]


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


def _is_inline(command: Invocation, stack: str | None) -> bool:
    stacks = [name.rpartition("/")[2] for name in command.values(*STACK_FLAGS)]
    return any(command.values("--client")) and (stack is None or stack in stacks)


def _invocations_of(processes: Iterable[psutil.Process]) -> Iterator[Invocation]:
    for process in processes:
        with contextlib.suppress(psutil.Error):  # it has exited, or belongs to another user
            if (command := process.cmdline()) and Path(command[0]).stem == "pulumi":
                details = process.as_dict(["cwd", "environ", "create_time"])
                folder = Path(details["cwd"]) if details["cwd"] else None
                yield Invocation(
                    command[1:],
                    folder,
                    pid=process.pid,
                    environment=details["environ"] or {},
                    started=details["create_time"],
                )
