"""The error of a failed lifecycle operation."""


class OperationError(Exception):
    """An operation was rejected or failed. The message is shown without a traceback, and contains no secrets."""
