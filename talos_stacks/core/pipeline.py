"""Detect a CI job, whose computer and disk do not outlast it."""

import os


def is_pipeline() -> bool:
    """Return whether the variable ``CI`` is on. GitHub Actions and GitLab set it in every job."""
    return os.environ.get("CI", "").lower() not in ("", "0", "false")
