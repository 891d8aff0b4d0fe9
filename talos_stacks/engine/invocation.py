"""Inspect the Pulumi command that runs this program. Pulumi tells a program neither its operation nor its targets."""

import contextlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from talos_stacks.engine.flags import SELECTING_FLAGS, STACK_FLAGS, flag_values, parse_arguments, values_in_variables
from talos_stacks.engine.processes import may_have_children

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
    " (docs/reference/up.md#plain-pulumi)"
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
