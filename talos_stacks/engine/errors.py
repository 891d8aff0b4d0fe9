"""The error of this package."""

from talos_stacks.core.errors import CliError


class PulumiError(CliError):
    """A Pulumi command failed or was not safe to run. The message gives the reason and the fix."""
