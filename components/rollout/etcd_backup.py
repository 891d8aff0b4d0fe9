"""The snapshot of etcd before the first control plane of an upgrade, or of a kubeadm cluster that is taken over."""

from collections.abc import Sequence

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.pool import Machine
from talos_stacks.lifecycle.snapshots.create import take
from talos_stacks.lifecycle.snapshots.settings import place_of
from talos_stacks.topology import Topology

from ..plan import PROJECT

NONE = "no snapshot of etcd is taken before the {}, because the stack file has no `backup` (docs/operations.md, etcd)"


async def keep_snapshot(
    topology: Topology, planes: Sequence[Machine], credentials: Credentials, patience: Patience, *, before: str
) -> None:
    """Keep one where the stack file says; warn where it has no place for it. Raises SnapshotError."""
    backup = topology.backup
    if backup is None:
        pulumi.log.warn(NONE.format(before))
        return
    place = place_of(backup, PROJECT)
    taken = await take(topology.name, planes, credentials, place, backup.recipients, patience=patience)
    pulumi.log.info(str(taken))
