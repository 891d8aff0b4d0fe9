"""What goes wrong with a snapshot, said without anything that is in one."""


class SnapshotError(Exception):
    """One sentence: what is wrong, and what to do about it."""


class BrokenStreamError(SnapshotError):
    """A member sent something other than a complete snapshot. Another member may succeed."""
