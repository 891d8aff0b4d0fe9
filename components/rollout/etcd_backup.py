"""Take an etcd snapshot before a control plane upgrade or a kubeadm migration."""

from collections.abc import Sequence

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots.create import take_snapshot
from talos_stacks.lifecycle.snapshots.settings import storage_for
from talos_stacks.topology import Topology

from ..plan import PROJECT


async def back_up_etcd(
    topology: Topology,
    control_planes: Sequence[Addressable],
    credentials: Credentials,
    wait_options: WaitOptions,
    *,
    before: str,
) -> None:
    """Save a snapshot to the stack's ``backup`` location, or warn if there is none. Raises SnapshotError."""
    backup = topology.backup
    if backup is None:
        pulumi.log.warn(
            f"no etcd snapshot is taken before the {before}, because the stack file has no `backup`"
            " (docs/how-to/etcd.md#set-up-backups)"
        )
        return
    storage = storage_for(backup, PROJECT)
    snapshot = await take_snapshot(
        topology.name, control_planes, credentials, storage, backup.recipients, wait_options=wait_options
    )
    pulumi.log.info(str(snapshot))
