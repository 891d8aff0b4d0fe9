"""The error of this package."""


class PulumiError(Exception):
    """A Pulumi command failed or was not safe to run. The message gives the reason and the fix."""
