"""Validation rules for the etcd backup location."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.topology.topology import Topology


def check_bucket_settings(topology: Topology) -> Iterator[Finding]:
    """Reject an S3 endpoint or region when snapshots are stored in a directory."""
    backup = topology.backup
    if not backup or (backup.to or "").startswith("s3://"):
        return
    for key, value in (("endpoint", backup.endpoint), ("region", backup.region)):
        if value is not None:
            hint = "remove it, or set backup.to to s3://bucket/prefix"
            yield Finding.at(("backup", key), value, "applies only to a bucket, but backup.to is a directory", hint)
