"""Bootstrap the etcd of a new cluster from the snapshot in ``bootstrap.recoverFrom``."""

import asyncio
from dataclasses import dataclass

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.findings import Finding
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, storage_for
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.topology import Node, Topology

from .plan import validation_error
from .project_folder import project_folder


@dataclass(frozen=True)
class Recovery:
    """Restores etcd from the snapshot ``source`` once, when the cluster is created."""

    source: str
    storage: SnapshotStorage
    identity: pulumi.Output[str]

    @classmethod
    def from_topology(cls, topology: Topology, config: pulumi.Config) -> "Recovery | None":
        """Return the recovery that the topology requests, or None if etcd starts empty."""
        if topology.bootstrap_given is None:
            return None
        folder = project_folder()
        storage = storage_for(topology.backup, folder) if topology.backup else SnapshotStorage("", folder)
        identity = pulumi.Output.secret(config.get_secret(IDENTITY) or "")
        return cls(topology.bootstrap_given.recover_from, storage, identity)

    async def check(self) -> None:
        """Raise ``pulumi.RunError`` if the snapshot cannot be read, decrypted or verified."""
        try:
            with self.storage.reading(self.source) as file:
                await asyncio.to_thread(SnapshotFile(file, await self._age_identity()).check)
        except SnapshotError as error:
            message = f"cannot be restored: {error}"
            hint = "remove the key to start with an empty etcd"
            raise validation_error(
                [str(Finding.at(("bootstrap", "recoverFrom"), self.source, message, hint))]
            ) from None

    async def start(self, node: Node, credentials: Credentials, wait_options: WaitOptions) -> None:
        """Restore the snapshot on the bootstrap node. Raises NotReady, TalosError or SnapshotError."""
        with self.storage.reading(self.source) as file:
            snapshot = SnapshotFile(file, await self._age_identity())
            database = await asyncio.to_thread(snapshot.check)
            pulumi.log.info(f"{node.name}: starting etcd from {self.source} (sha256 {database.sha256[:16]})")
            await restore.bootstrap_from_snapshot(node, snapshot.chunks, credentials, wait_options=wait_options)

    async def _age_identity(self) -> str:
        return await self.identity.future() or ""
