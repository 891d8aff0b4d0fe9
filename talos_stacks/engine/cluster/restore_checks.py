"""What a restore does around its upload: check the snapshot's origin, save the old data, and note its progress."""

import base64
import hashlib
import json
import os
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from talos_stacks.core.console.terminal import print_progress, warn
from talos_stacks.core.errors import CliError
from talos_stacks.core.formats.records import former_checkpoint_name
from talos_stacks.engine import audit
from talos_stacks.engine.cluster.context import ClusterContext
from talos_stacks.lifecycle.health.etcd import EtcdDataObservation, EtcdDataState
from talos_stacks.lifecycle.snapshots import content, settings
from talos_stacks.lifecycle.snapshots.content import ClusterIdentity, Member, SnapshotVerifier, fingerprints
from talos_stacks.lifecycle.snapshots.create import StoredSnapshot, copy_database, take_snapshot
from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
from talos_stacks.lifecycle.snapshots.revision import revisions_after, revisions_after_any_restore
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, SnapshotTarget, default_storage
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, snapshot_name
from talos_stacks.machinery import parse_configuration
from talos_stacks.topology import Node


class RestoreBackup:
    """The snapshot of the current data. Without any other key, it is encrypted to that of the restored snapshot."""

    def __init__(
        self, context: ClusterContext, observations: Sequence[EtcdDataObservation], own: OwnKeys, identity: str
    ) -> None:
        target = SnapshotTarget.of(context.topology, context.stack.folder, own)
        self._context = context
        self._sources = sorted((node for node in observations if node.has_data), key=_applied_index, reverse=True)
        self._recipients: Sequence[str] = target.recipients
        local = default_storage(context.topology.stack, context.stack.folder)  # the bucket may run in this cluster
        self._storages = list(dict.fromkeys([target.storage, local]))
        if identity and not self._recipients:
            self._recipients = [str(key.to_public()) for key in settings.parse_identities(identity)]

    def describe(self) -> Iterator[str]:
        """Yield what `save` will do, for the confirmation."""
        if self._sources and self._recipients:
            yield f"the current etcd data is saved in {self._storages[0].to} first"
        elif self._sources:
            yield "WARNING: the current etcd data is not saved, because there is no key for it; pass --identity"

    async def save(self) -> bool:
        """Store the snapshot, and return False if one was announced but could not be stored."""
        if not (self._sources and self._recipients):
            return True
        name = snapshot_name(f"{self._context.topology.name}-before-restore")
        for method in self._methods():
            for storage in self._storages:
                try:
                    storage.require_lasting()
                    saved = await method(storage, self._recipients, wait_options=self._context.wait_options, name=name)
                except SnapshotError as error:
                    warn(str(error))
                else:
                    print_progress(f"saved the current data: {saved}")
                    return True
        return False

    def _methods(self) -> Iterator[Callable[..., Awaitable[StoredSnapshot]]]:
        """Prefer a consistent snapshot, and then the database file of the member with the newest data."""
        credentials = self._context.credentials
        if serving := [node.machine for node in self._sources if node.state is EtcdDataState.HAS_LEADER]:
            yield partial(take_snapshot, self._context.topology.name, serving, credentials)
        for node in self._sources:
            yield partial(copy_database, node.machine, credentials)


def _applied_index(observation: EtcdDataObservation) -> int:
    return observation.status.raft_applied_index if observation.status else 0


_RESUMABLE_SECONDS = 24 * 3600
"""After this time, the same command is a new restore, and no longer resumes an interrupted one."""


class RestoreCheckpoint:
    """Records that this snapshot is about to start on this node."""

    def __init__(self, context: ClusterContext, database: SnapshotVerifier, node: Node) -> None:
        self.node = node
        name = context.topology.name
        # A copied stack can share any one of these with its original.
        owner = [context.stack.name.encode(), str(node.address).encode(), context.credentials.ca.strip()]
        digest = hashlib.sha256(b"\n".join(owner)).hexdigest()[:16]
        self._path = audit.log_path().with_name(f"restore-{name}-{digest}.json")
        self._reserved_path = self._path.with_suffix(f".{os.getpid()}")
        self._old_path = self._path.with_name(former_checkpoint_name(name))
        self._content = {"sha256": database.sha256, "node": node.name, "address": str(node.address)}

    @property
    def path(self) -> Path:
        return self._old_path if self._read(self._old_path) and not self._read(self._path) else self._path

    def expected_revisions(self, snapshot: SnapshotFile) -> range | None:
        """Return the revisions that prove the interrupted restore, or None if there is none to resume."""
        stored = self._read(self.path)
        if stored is None:
            return None
        revision = stored.get("revision")
        if isinstance(revision, int):
            return revisions_after(revision)
        return revisions_after_any_restore(snapshot)  # 0.9.0 and earlier releases did not store the revision.

    @contextmanager
    def reserved(self, revision: int) -> Iterator[None]:
        """Write the content under another name, so that `write` needs no free space. Raises CliError."""
        try:
            self._reserve(revision)
            yield
        finally:
            with suppress(OSError):
                self._reserved_path.unlink()

    def write(self) -> None:
        """Make the reserved checkpoint valid. A failure must not stop a restore that has erased the nodes."""
        try:
            self._reserved_path.touch()
            self._reserved_path.replace(self._path)
        except OSError as error:
            warn(f"cannot write {self._path}: {error.strerror}; after an interruption, the restore starts over")

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)
        if self._read(self._old_path):
            self._old_path.unlink()

    def _reserve(self, revision: int) -> None:
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            self._reserved_path.write_text(json.dumps({**self._content, "revision": revision}), encoding="utf-8")
        except OSError as error:
            raise CliError(
                f"nothing was changed: cannot write the restore's checkpoint in {self._path.parent}: {error.strerror};"
                " fix that, or set XDG_STATE_HOME to another folder"
            ) from None

    def _read(self, path: Path) -> dict[str, object] | None:
        """Return the content of a file, if it is a recent checkpoint of this snapshot and this node."""
        try:
            is_recent = time.time() - path.stat().st_mtime <= _RESUMABLE_SECONDS
            stored = json.loads(path.read_text(encoding="utf-8"))
        except OSError, ValueError:
            return None
        if is_recent and isinstance(stored, dict) and self._content.items() <= stored.items():
            return stored
        return None


OPTION = "--from-other-cluster"


async def check_origin(
    context: ClusterContext,
    observations: Sequence[EtcdDataObservation],
    origin: ClusterIdentity,
    *,
    snapshot: str,
    may_differ: bool,
) -> list[str]:
    """Return the lines about the snapshot's origin for the question. Raises CliError if it is not this cluster."""
    if not origin.members:
        raise CliError(
            f"nothing was changed: {snapshot} is truncated or damaged, because its etcd members cannot be read;"
            " use another snapshot"
        )
    name = context.topology.name
    cluster = ClusterIdentity(await _cluster_cas(context, observations), _cluster_members(context, observations))
    differences = list(content.differences(origin, cluster))
    if not differences:
        return [f"the snapshot was taken from the etcd members {content.format_members(origin.members)}"]
    problem = f"{snapshot} does not prove that it belongs to the cluster {name}"
    if may_differ:
        return [f"WARNING: {problem}", *differences]
    hint = f"use a snapshot of {name}; only if you mean to replace the data of {name} with this one, add {OPTION}"
    raise CliError("\n".join([f"nothing was changed: {problem}", *differences, hint]))


def _cluster_members(context: ClusterContext, observations: Sequence[EtcdDataObservation]) -> tuple[Member, ...]:
    ids = {node.machine.name: node.status.member_id for node in observations if node.status}
    return tuple(Member(node.name, (node.address,), ids.get(node.name, 0)) for node in context.members)


async def _cluster_cas(context: ClusterContext, observations: Sequence[EtcdDataObservation]) -> frozenset[str]:
    """Return the Kubernetes CA and the aggregator CA from the state, or else from a control plane node."""
    if context.state:
        bundle = context.state.bundle
        return fingerprints(f"{bundle.k8s.crt}{bundle.k8s_aggregator.crt}".encode())
    configured = [node.machine for node in observations if node.state is not EtcdDataState.UNCONFIGURED]
    if not configured:
        return frozenset()
    async with context.wait_options.client_pool(context.credentials) as client_pool:
        client = await client_pool.client(configured[0])
        configuration = parse_configuration(await client.machine_configuration())
    encoded = [configuration.find("cluster", key, "crt") or "" for key in ("ca", "aggregatorCA")]
    return fingerprints(b"".join(map(base64.b64decode, encoded)))
