"""The error that commands report to the user."""


class CliError(Exception):
    """An error that the user can fix. Only its message is shown: one sentence, or one line per problem."""
