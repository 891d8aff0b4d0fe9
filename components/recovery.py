"""The snapshot that the etcd of a new cluster starts from, where the stack file names one."""

import asyncio
from dataclasses import dataclass

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.findings import Finding
from talos_stacks.lifecycle.snapshots import restore as restoring
from talos_stacks.lifecycle.snapshots.encryption import Sealed
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, place_of
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.topology import Node, Topology

from .plan import PROJECT, refuse


@dataclass(frozen=True)
class Recovery:
    """Starts the etcd of a new cluster from ``source``, as `bootstrap.recoverFrom` says. It does so once."""

    source: str
    place: Place
    identity: pulumi.Output[str]

    @classmethod
    def of(cls, topology: Topology, config: pulumi.Config) -> "Recovery | None":
        """Return what the stack file asks for, None where etcd starts empty."""
        if topology.bootstrap_given is None:
            return None
        place = place_of(topology.backup, PROJECT) if topology.backup else Place("", PROJECT)
        identity = pulumi.Output.secret(config.get_secret(IDENTITY) or "")
        return cls(topology.bootstrap_given.recover_from, place, identity)

    async def check(self) -> None:
        """Raise ``pulumi.RunError`` where the snapshot cannot be read, decrypted or trusted."""
        try:
            with self.place.reading(self.source) as file:
                await asyncio.to_thread(Sealed(file, await self._known()).check)
        except SnapshotError as error:
            message = f"cannot be restored: {error}"
            fault = Finding.at(("bootstrap", "recoverFrom"), self.source, message, "or take it out, to start empty")
            raise refuse([str(fault)]) from None

    async def start(self, node: Node, credentials: Credentials, patience: Patience) -> None:
        """Start etcd on the node that is bootstrapped. Raises NotReady, TalosError and SnapshotError."""
        with self.place.reading(self.source) as file:
            sealed = Sealed(file, await self._known())
            database = await asyncio.to_thread(sealed.check)
            pulumi.log.info(f"{node.name}: starting etcd from {self.source} (sha256 {database.sha256[:16]})")
            await restoring.start(node, sealed.pieces, credentials, patience=patience)

    async def _known(self) -> str:
        return await self.identity.future() or ""
