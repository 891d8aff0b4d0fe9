"""Snapshot errors. Their messages never include snapshot content."""


class SnapshotError(Exception):
    """A failed snapshot or restore. The message has the problem and the fix."""


class BrokenStreamError(SnapshotError):
    """A member sent something other than a complete snapshot. Another member may succeed."""


class MissingKeyError(SnapshotError):
    """None of the given identities can decrypt the snapshot."""


class NoHealthyVoterError(SnapshotError):
    """No member can give a snapshot, because etcd is unreachable or has no quorum."""


class UnreachableError(NoHealthyVoterError):
    """No control plane can be reached, so etcd may well be healthy."""
