"""The error that commands report to the user."""

NO_LAB_ON_WINDOWS = "the lab needs Linux or macOS; on Windows, use WSL 2. Real stacks do not need the lab."


class CliError(Exception):
    """An error that the user can fix. Only its message is shown: one sentence, or one line per problem."""
