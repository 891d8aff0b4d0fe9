"""Take the snapshot that precedes a step that cannot be undone."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from talos_stacks import progress
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.snapshots.create import take_snapshot
from talos_stacks.lifecycle.snapshots.errors import NoHealthyVoterError, SnapshotError, UnreachableError
from talos_stacks.lifecycle.snapshots.settings import storage_for
from talos_stacks.topology import Topology

RETRY_DELAYS = (0.0, 2.0, 4.0)
"""The seconds before each attempt to find a healthy voter. Together they outlast a leader election."""


def describe_missing_backup(step: str) -> str:
    """Return the warning for a stack without ``backup``, which belongs before the confirmation."""
    return (
        f"no etcd snapshot is taken before the {step}, because the stack file has no `backup`"
        " (docs/how-to/etcd.md#set-up-backups)"
    )


async def snapshot_before(
    step: str,
    topology: Topology,
    control_planes: Sequence[Addressable],
    candidates: Sequence[Credentials],
    project: Path,
    wait_options: WaitOptions,
    *,
    can_repair: bool = True,
) -> bool:
    """Store a snapshot if the stack has ``backup``, and return whether one was stored. Raises SnapshotError.

    ``candidates`` are the credentials that the nodes may accept. If etcd is down, a step that ``can_repair`` the
    cluster continues with a warning.
    """
    if topology.backup is None:
        return False
    storage, recipients = storage_for(topology.backup, project), topology.backup.recipients
    problem = "there are no credentials for a control plane"
    fix = "repair etcd"
    for delay in RETRY_DELAYS:
        await asyncio.sleep(delay)
        for credentials in candidates:
            try:
                snapshot = await take_snapshot(
                    topology.name, control_planes, credentials, storage, recipients, wait_options=wait_options
                )
            except NoHealthyVoterError as error:
                problem = str(error)
                fix = "restore the connection" if isinstance(error, UnreachableError) else "repair etcd"
            except SnapshotError as error:
                hint = "fix that, or remove `backup` from the stack file to continue without one"
                raise SnapshotError(f"{error}\nthe {step} needs an etcd snapshot first; {hint}") from None
            else:
                wait_options.report(progress.notice("", str(snapshot)))
                return True
    if not can_repair:
        raise SnapshotError(f"{problem}\nthe {step} needs an etcd snapshot first; {fix}, and run `up` again")
    warn(wait_options.report, f"the {step} continues without an etcd snapshot, because it may be a repair: {problem}")
    return False
