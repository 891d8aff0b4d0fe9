"""Inspect the Pulumi command that runs this program. Pulumi tells a program neither its operation nor its targets."""

import contextlib
import csv
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import psutil

_OPERATIONS = {
    **dict.fromkeys(("up", "update"), "up"),
    **dict.fromkeys(("preview", "pre"), "preview"),
    **dict.fromkeys(("destroy", "down", "dn"), "destroy"),
    "refresh": "refresh",
    "watch": "watch",
}
"""The commands that can run a program, by name and alias."""
_STACK_FLAGS = ("--stack", "-s")
_SELECTING_FLAGS = ("--target", "-t", "--target-replace", "--exclude", "-x")
_VALUE_FLAGS = frozenset(
    {
        *_STACK_FLAGS,
        *_SELECTING_FLAGS,
        *("--client", "--replace", "--config", "-c", "--cwd", "-C", "--message", "-m"),
        *("--parallel", "-p", "--verbose", "-v"),
    }
)
"""The flags that require a value: all short ones, and the long ones that are read here or that take free text."""


@dataclass(frozen=True)
class Invocation:
    """A Pulumi command."""

    arguments: Sequence[str]
    folder: Path | None
    """Its working directory, unless it belongs to another user."""

    @property
    def operation(self) -> str | None:
        """The command without its aliases, or None if it runs no program."""
        for flag, word in _parse(self.arguments):
            if not flag and word in _OPERATIONS:
                return _OPERATIONS[word]
        return None

    @property
    def flags(self) -> list[str]:
        """The names of all flags, including those that are combined in a word such as ``-yf``."""
        return [flag for flag, _ in _parse(self.arguments) if flag]

    def values(self, *flags: str) -> Iterator[str]:
        """Yield the values that any of these flags has on the command line."""
        return (value for flag, value in _parse(self.arguments) if flag in flags)


def invocations(stack: str | None = None) -> list[Invocation]:
    """Return the command that started this program, or those that an inline program of the Automation API started.

    One process can run the inline programs of several stacks at once. ``stack`` selects among them.
    """
    process = psutil.Process()
    inline = [command for command in _invocations_of(process.children()) if _is_inline(command, stack)]
    return inline or list(_invocations_of(process.parents()))[:1]


def option_values(*flags: str, stack: str | None = None) -> list[str]:
    """Return the values of repeatable flags, including those in the variables that Pulumi accepts for them."""
    from_flags = [value for command in invocations(stack) for value in command.values(*flags)]
    return from_flags + _values_in_variables(flags, os.environ)


def is_partial_update(stack: str) -> bool:
    """Return whether Pulumi was told to leave some resources alone."""
    return bool(option_values(*_SELECTING_FLAGS, stack=stack))


def selects_resources(options: Sequence[str], environment: Mapping[str, str]) -> bool:
    """Return whether a Pulumi command with these options and variables is a partial update."""
    from_flags = list(Invocation(options, None).values(*_SELECTING_FLAGS))
    return bool(from_flags or _values_in_variables(_SELECTING_FLAGS, environment))


def _parse(arguments: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield each flag with its value, as Pulumi's parser pflag reads them. Any other word has an empty flag."""
    words = iter(arguments)
    for word in words:
        if word == "--":
            yield from (("", rest) for rest in words)
        elif word.startswith("--"):
            flag, has_value, value = word.partition("=")
            if flag in _VALUE_FLAGS and not has_value:
                value = next(words, "")
            yield flag, value
        elif word.startswith("-"):
            yield from _parse_short_flags(word[1:], words)
        else:
            yield "", word


def _parse_short_flags(letters: str, following: Iterator[str]) -> Iterator[tuple[str, str]]:
    """Read a word such as ``-yt``. The first flag that requires a value takes the rest of it, or else the next word."""
    for index, letter in enumerate(letters):
        flag = f"-{letter}"
        rest = letters[index + 1 :]
        if rest.startswith("="):
            yield flag, rest[1:]
            return
        if flag in _VALUE_FLAGS:
            yield flag, rest or next(following, "")
            return
        yield flag, ""


def _values_in_variables(flags: Iterable[str], environment: Mapping[str, str]) -> list[str]:
    values = []
    for flag in flags:
        name = f"PULUMI_OPTION_{flag.lstrip('-').replace('-', '_').upper()}"
        if flag.startswith("--") and name in environment:
            values += next(csv.reader([environment[name]]))
    return values


def _is_inline(command: Invocation, stack: str | None) -> bool:
    stacks = [name.rpartition("/")[2] for name in command.values(*_STACK_FLAGS)]
    return any(command.values("--client")) and (stack is None or stack in stacks)


def _invocations_of(processes: Iterable[psutil.Process]) -> Iterator[Invocation]:
    for process in processes:
        with contextlib.suppress(psutil.Error):  # it has exited, or belongs to another user
            if (command := process.cmdline()) and Path(command[0]).stem == "pulumi":
                folder = process.as_dict(["cwd"])["cwd"]
                yield Invocation(command[1:], Path(folder) if folder else None)
