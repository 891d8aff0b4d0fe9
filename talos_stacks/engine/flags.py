"""Read the flags of a Pulumi command line, and recognize those that would expose a secret."""

import csv
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

STACK_FLAGS = ("--stack", "-s")
TARGET_FLAGS = ("--target", "-t", "--target-replace")
EXCLUDE_FLAGS = ("--exclude", "-x")
SELECTING_FLAGS = (*TARGET_FLAGS, *EXCLUDE_FLAGS)
RUN_PROGRAM = "--run-program"
"""Makes a preview refresh with the program's providers, and so needs no write to the state.

The program's checks then see the state before the refresh, so no update may rely on this."""
_VALUE_FLAGS = frozenset(
    {
        *STACK_FLAGS,
        *SELECTING_FLAGS,
        *("--client", "--replace", "--config", "-c", "--config-file", "--cwd", "-C", "--message", "-m"),
        *("--parallel", "-p", "--plan", "--verbose", "-v"),
    }
)
"""The flags that require a value: all short ones, and the long ones that are read here or that take free text."""


def flag_names(arguments: Iterable[str]) -> list[str]:
    """Return the names of all flags, including those that are combined in a word such as ``-yf``."""
    return [flag for flag, _ in parse_arguments(arguments) if flag]


def flag_values(arguments: Iterable[str], *flags: str) -> list[str]:
    return [value for flag, value in parse_arguments(arguments) if flag in flags]


def without_flag(arguments: Iterable[str], flag: str, value: str | None = None) -> list[str]:
    """Return the arguments without a long flag and its value, or only without the flags that have this ``value``."""
    kept = []
    words = iter(arguments)
    for word in words:
        if word == flag:
            given = next(words, "")
            if value not in (None, given):
                kept += [word, given]
        elif not word.startswith(f"{flag}=") or value not in (None, word.partition("=")[2]):
            kept.append(word)
    return kept


def selects_resources(arguments: Iterable[str], environment: Mapping[str, str]) -> bool:
    """Return whether a Pulumi command with these arguments and variables is a partial update."""
    return bool(flag_values(arguments, *SELECTING_FLAGS) or values_in_variables(SELECTING_FLAGS, environment))


def parse_arguments(arguments: Iterable[str]) -> Iterator[tuple[str, str]]:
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


def values_in_variables(flags: Iterable[str], environment: Mapping[str, str]) -> list[str]:
    """Return the values of repeatable flags in the variables that Pulumi accepts for them."""
    values = []
    for flag in flags:
        name = variable_of(flag)
        if flag.startswith("--") and name in environment:
            values += next(csv.reader([environment[name]]))
    return values


def variable_of(flag: str) -> str:
    """Return the environment variable from which Pulumi takes a long flag that is not on the command line."""
    return f"PULUMI_OPTION_{flag.lstrip('-').replace('-', '_').upper()}"


def working_folder(arguments: Sequence[str], start: Path | None = None) -> Path:
    """Return the folder that Pulumi works in, if it is started in ``start`` or else in the current folder."""
    return Path(start or "", *flag_values(arguments, "--cwd", "-C")[-1:])


_LOGFLOW = "--logflow"
_FROM_STATE = {"refresh", "destroy", "down", "dn", "import"}
"""The commands that configure the providers from the state, and run no program."""
_WITH_PLUGINS = {*_FROM_STATE, "up", "update", "preview", "pre", "watch"}
_LOCKING = {*_FROM_STATE, "up", "update", "watch", "state", "init"}


def logflow_error(arguments: Sequence[str], environment: Mapping[str, str]) -> str:
    """Return why Pulumi must not pass its log level on to the plugins, or "" if it would not."""
    reason = "lets provider plugins log private keys in plaintext; remove it. -v=9 alone logs no keys"
    if any(word.partition("=")[0] == _LOGFLOW for word in arguments):
        return f"{_LOGFLOW} {reason}"
    variable = variable_of(_LOGFLOW)
    if environment.get(variable, "").lower() in ("true", "1"):  # as in Pulumi's declareFlagsAsEnvironmentVariables
        return f"the environment variable {variable} {reason}"
    return ""


def starts_plugins(arguments: Sequence[str]) -> bool:
    return _command(arguments) in _WITH_PLUGINS


def takes_lock(arguments: Sequence[str]) -> bool:
    return any(word in _LOCKING for flag, word in parse_arguments(arguments) if not flag)


def is_preview(arguments: Sequence[str]) -> bool:
    return _command(arguments) in ("preview", "pre")


def uses_deployed_providers(arguments: Sequence[str], environment: Mapping[str, str]) -> bool:
    """Return whether ``pulumi ARGUMENTS`` contacts the platform without the program, or before it."""
    if not starts_plugins(arguments):
        return False
    flags = {flag for flag, _ in parse_arguments(arguments)}
    refreshes = bool(flags & {"-r", "--refresh"}) or variable_of("--refresh") in environment
    return refreshes or _command(arguments) in _FROM_STATE


def _command(arguments: Sequence[str]) -> str:
    """Return the first word that names a command with plugins, unless it is a subcommand, as in ``stack import``."""
    words = (word for flag, word in parse_arguments(arguments) if not flag)
    return next((word for word in words if word in _WITH_PLUGINS or word in ("stack", "config", "env")), "")
