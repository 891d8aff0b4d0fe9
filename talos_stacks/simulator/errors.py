"""The lab's error type."""


class LabError(Exception):
    """A lab operation failed. The message is shown to the user and includes a fix."""
