"""Start a Talos upgrade."""

from tests.e2e.support.rehearsal import Rehearsal


def set_talos_version(cluster: Rehearsal, version: str) -> int:
    """Write a version into the stack file, and return the current length of the journal."""
    cluster.topology["versions"]["talos"] = version
    cluster.save()
    return len(cluster.journal())
