"""Timeouts, retries and error messages for obstore, whose default ends any request after 30 seconds."""

from datetime import timedelta
from typing import Any

UPLOAD_CONCURRENCY = 4
"""The parts of 5 MiB that are sent at once. With the upload timeout, they need 0.6 Mbit/s."""
_STALL = timedelta(seconds=30)
_FIRST_BACKOFF = timedelta(seconds=1)


def download_options() -> dict[str, Any]:
    """Return the options of a store whose downloads continue for as long as data arrives.

    obstore resumes a broken download, but counts its retry window from the first request.
    """
    return _options(timedelta(days=1), timeout=timedelta(days=1), read_timeout=_STALL)


def upload_options() -> dict[str, Any]:
    """Return the options of a store for uploads. A read timeout would also count the time that a part takes to send.

    A retry reuses the request's signature, which S3 accepts for 15 minutes.
    """
    return _options(timedelta(minutes=10), timeout=timedelta(minutes=5))


def probe_options() -> dict[str, Any]:
    """Return the options of a store for a query that must not delay a command."""
    return _options(timedelta(0), timeout=timedelta(seconds=5))


def describe_error(error: Exception) -> str:
    """Return an error of obstore as one line."""
    return f"{type(error).__name__}: {' '.join(str(error).partition('Debug source')[0].split())}"


def _options(retry_window: timedelta, **timeouts: timedelta) -> dict[str, Any]:
    return {
        "client_options": {"allow_http": True, **timeouts},
        "retry_config": {"max_retries": 10, "retry_timeout": retry_window, "backoff": {"init_backoff": _FIRST_BACKOFF}},
    }
