"""The message that a command shows for an error."""

from talos_stacks.core.console.entrypoint import describe_internal_error
from talos_stacks.core.errors import CliError
from talos_stacks.findings import FindingsError


def describe_error(error: Exception) -> str:
    """Return the message to show for any error. That of an unexpected error is left out, as it may quote a secret."""
    if isinstance(error, CliError | FindingsError):
        return str(error) or type(error).__name__
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return describe_internal_error(error)
