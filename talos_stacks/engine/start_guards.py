"""Recognize the options and variables with which Pulumi would expose a secret before the program can object."""

from collections.abc import Mapping, Sequence

from talos_stacks.engine.flags import parse_arguments, variable_of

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
    """Return whether ``pulumi ARGUMENTS`` starts provider plugins."""
    return _command(arguments) in _WITH_PLUGINS


def takes_lock(arguments: Sequence[str]) -> bool:
    """Return whether ``pulumi ARGUMENTS`` may lock a stack."""
    return any(word in _LOCKING for flag, word in parse_arguments(arguments) if not flag)


def is_preview(arguments: Sequence[str]) -> bool:
    """Return whether ``pulumi ARGUMENTS`` is the command ``preview``."""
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
