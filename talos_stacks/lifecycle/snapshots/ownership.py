"""Decide whether a snapshot belongs to a cluster.

The CAs tell clusters with different machine secrets apart. A copied stack shares those, so a member must match too.
"""

from collections.abc import Iterable, Iterator

from talos_stacks.lifecycle.snapshots.origin import ClusterIdentity, Member


def differences(snapshot: ClusterIdentity, cluster: ClusterIdentity) -> Iterator[str]:
    """Yield each reason to doubt that the snapshot is the cluster's, with both values."""
    if has_other_cas(snapshot.cas, cluster.cas):
        yield (
            f"the snapshot's Kubernetes CAs are {format_cas(snapshot.cas)}, but the cluster's are"
            f" {format_cas(cluster.cas)}; with other machine secrets, the cluster cannot decrypt the snapshot's Secrets"
        )
    if not _shares_member(snapshot, cluster):
        yield (
            f"the snapshot's etcd members are {format_members(snapshot.members)}, but the cluster's are"
            f" {format_members(cluster.members)}"
        )


def has_other_cas(snapshot: frozenset[str], cluster: frozenset[str]) -> bool:
    """Return whether both sets of CAs are known, and have none in common."""
    return bool(snapshot and cluster) and snapshot.isdisjoint(cluster)


def format_cas(fingerprints: Iterable[str]) -> str:
    """List CAs by the start of their fingerprints."""
    return ", ".join(f"sha256:{fingerprint[:16]}" for fingerprint in sorted(fingerprints))


def format_members(members: Iterable[Member]) -> str:
    """List members by name and address."""
    return ", ".join(map(str, members))


def _shares_member(snapshot: ClusterIdentity, cluster: ClusterIdentity) -> bool:
    shares_ca = not snapshot.cas.isdisjoint(cluster.cas)
    can_compare_ids = any(member.id for member in cluster.members)
    for old in snapshot.members:
        for current in cluster.members:
            if old.id == current.id:  # a member keeps its ID when its address or name changes
                return True
            if old.name in ("", current.name) and not set(old.addresses).isdisjoint(current.addresses):
                return True
            if old.name == current.name and shares_ca and not can_compare_ids:  # it may have moved, and etcd is down
                return True
    return False
