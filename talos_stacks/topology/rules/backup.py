"""Where snapshots of etcd are kept."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.topology.topology import Topology


def buckets_have_their_settings(topology: Topology) -> Iterator[Finding]:
    """The endpoint and the region of a bucket are of no use to a folder."""
    backup = topology.backup
    if backup is None or backup.to.startswith("s3://"):
        return
    for key, value in (("endpoint", backup.endpoint), ("region", backup.region)):
        if value is not None:
            cure = "leave it out, or write backup.to as s3://bucket/prefix"
            yield Finding.at(("backup", key), value, "is that of a bucket, and backup.to is a folder", cure)
