"""The errors that are shown to the user without a traceback."""


class OperationError(Exception):
    """An operation was rejected or failed. The message is shown without a traceback, and contains no secrets."""


class CliError(Exception):
    """An error that the user can fix. Only its message is shown: one sentence, or one line per problem."""


class PulumiError(CliError):
    """A Pulumi command failed or was not safe to run. The message gives the reason and the fix."""
