"""Ask for a bucket when pipelines are set up, and not on the day on which an upgrade needs its snapshot."""

from collections.abc import Iterator
from pathlib import Path

from talos_stacks.engine.workspace.checks import valid_topologies
from talos_stacks.engine.workspace.stack_order import ProjectStack
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.lifecycle.snapshots.settings import storage_for
from talos_stacks.lifecycle.snapshots.storage import BUCKET_HINT
from talos_stacks.topology import Topology


def check_lasting_storage(name: str, topology: Topology, folder: Path) -> Iterator[Finding]:
    """Report a cluster whose snapshots a CI job would lose."""
    stack = ProjectStack(name, topology)
    if stack.takes_snapshots and not stack.is_lab_example and storage_for(topology, folder).is_in_checkout:
        message = "names no bucket, so in a CI job every etcd snapshot fails, and every upgrade with it"
        yield Finding.at(("backup", "to"), NOTHING, message, BUCKET_HINT)


def describe_missing_buckets(folder: Path) -> Iterator[str]:
    """Yield a line for each valid stack of a project that needs a bucket before pipelines can operate it."""
    for name, topology in valid_topologies(folder).items():
        for finding in check_lasting_storage(name, topology, folder):
            yield f"Pulumi.{name}.yaml: {finding}"
