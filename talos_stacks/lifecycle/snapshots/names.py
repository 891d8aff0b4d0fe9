"""The file names of snapshots. They have the time in UTC, so they sort by age."""

from datetime import UTC, datetime

PLAIN = ".db.age"
AUTOMATIC = ".auto.db.age"
"""The suffix of the snapshots that ``retention`` may delete."""
_TIME = "%Y%m%dT%H%M%SZ"


def snapshot_name(prefix: str, suffix: str = PLAIN) -> str:
    """Return a file name with the current time."""
    return f"{prefix}-{datetime.now(UTC):{_TIME}}{suffix}"


def time_in(name: str, prefix: str, suffix: str) -> datetime | None:
    """Return the time in a result of `snapshot_name`, or None if the name is of another form."""
    try:
        return datetime.strptime(name, f"{prefix}-{_TIME}{suffix}").replace(tzinfo=UTC)
    except ValueError:
        return None
