"""Bootstrap the etcd of a new cluster from the snapshot in ``bootstrap.recoverFrom``."""

import asyncio
import shlex
from dataclasses import dataclass, field

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.findings import Finding
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.lifecycle.snapshots.content import fingerprints, format_cas, has_other_cas
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.revision import revisions_after, revisions_after_any_restore, with_new_revision
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, storage_for
from talos_stacks.lifecycle.snapshots.storage import MissingKeyError, SnapshotError, SnapshotStorage
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import Node, Topology

from ..inputs.plan import validation_error
from ..inputs.project_folder import project_folder
from ..runtime.confirmed_inputs import bind_input

_INPUT = "the snapshot in bootstrap.recoverFrom"
_MANUAL = "docs/reference/recovery.md#create-a-cluster-from-a-snapshot"


@dataclass(frozen=True)
class Recovery:
    """Restores etcd from the snapshot ``source`` once, when the cluster is created."""

    source: str
    storage: SnapshotStorage
    identity: str = field(repr=False)
    is_finished: bool = False
    """The state has recorded the bootstrap, so the snapshot need not exist anymore."""

    @classmethod
    def from_topology(cls, topology: Topology, own: OwnKeys, *, is_finished: bool = False) -> "Recovery | None":
        """Return the recovery that the topology requests, or None if etcd starts empty."""
        if topology.bootstrap_given is None:
            return None
        storage = storage_for(topology, project_folder())
        return cls(topology.bootstrap_given.recover_from, storage, own.identity, is_finished)

    async def check(self, secrets: SecretsSource | None = None) -> None:
        """Raise ``pulumi.RunError`` if the snapshot cannot be read, decrypted or verified.

        ``secrets`` are those that the stack imports. Other CAs than the snapshot's are only a warning: nothing is
        erased, and a patch may supply the key that decrypts the Secrets.
        """
        try:
            with self.storage.reading(self.source) as file:
                snapshot = SnapshotFile(file, self.identity)
                database = await asyncio.to_thread(snapshot.check)
        except SnapshotError as error:
            message = f"cannot be restored: {error}"
            hint = "remove the key to start with an empty etcd"
            if isinstance(error, MissingKeyError):
                hint = f"import the machine secrets of the snapshot's cluster ({_MANUAL}), or {hint}"
            raise validation_error(
                [str(Finding.at(("bootstrap", "recoverFrom"), self.source, message, hint))]
            ) from None
        bind_input(_INPUT, database.sha256)
        if problem := _describe_other_secrets(snapshot.cas, secrets):
            hint = (
                "import the machine secrets of the snapshot's cluster, or Kubernetes cannot decrypt its Secrets"
                f" ({_MANUAL})"
            )
            pulumi.log.warn(str(Finding.at(("bootstrap", "recoverFrom"), self.source, problem, hint)))

    async def start(self, node: Node, credentials: Credentials, wait_options: WaitOptions) -> None:
        """Restore the snapshot on the bootstrap node. Raises NotReady, TalosError or SnapshotError."""
        with self.storage.reading(self.source) as file:
            snapshot = SnapshotFile(file, self.identity)
            database = await asyncio.to_thread(snapshot.check)
            bind_input(_INPUT, database.sha256)
            pulumi.log.info(f"{node.name}: starting etcd from {self.source} (sha256 {database.sha256[:16]})")
            source = with_new_revision(snapshot, wait_options.report)
            await restore.bootstrap_from_snapshot(node, source, credentials, wait_options=wait_options)
        await self._finish(node, revisions_after(source.revision), credentials, wait_options)

    async def resume(self, node: Addressable, credentials: Credentials, wait_options: WaitOptions) -> None:
        """Require that the existing etcd on a node has started from the snapshot. Raises NotReady or SnapshotError."""
        with self.storage.reading(self.source) as file:
            snapshot = SnapshotFile(file, self.identity)
            await asyncio.to_thread(snapshot.check)
            expected = revisions_after_any_restore(snapshot)
        await self._finish(node, expected, credentials, wait_options)

    async def _finish(
        self, node: Addressable, expected: range, credentials: Credentials, wait_options: WaitOptions
    ) -> None:
        from talos_stacks.lifecycle.snapshots.restore import finish_restore  # not needed in a preview

        running = await finish_restore(node, expected, credentials, wait_options=wait_options)
        if not running.is_restored:
            command = f"talos-stacks etcd restore {shlex.quote(self.source)} --discard-current --from-other-cluster"
            raise SnapshotError(
                f"bootstrap.recoverFrom: {running.problem}; to keep that data, remove the key; to replace it with the"
                f" snapshot, run `{command}`, and then `talos-stacks up`"
            )


def _describe_other_secrets(snapshot_cas: frozenset[str], secrets: SecretsSource | None) -> str:
    """Return why the stack's machine secrets cannot be those of the snapshot's cluster, or "" if they may be."""
    if secrets is None:
        return "belongs to another cluster, because this stack generates new machine secrets"
    imported = fingerprints(secrets.kubernetes_cas.encode())
    if has_other_cas(snapshot_cas, imported):
        return f"has the Kubernetes CAs {format_cas(snapshot_cas)}, but the stack imports {format_cas(imported)}"
    return ""
