"""Where a stack's snapshots go and who can decrypt them, and the validation of recipients."""

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core.internal_variables import REHEARSAL_FOLDER
from talos_stacks.findings import Finding
from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.machinery import KeyPair
from talos_stacks.topology import Topology

DEFAULT_FOLDER = "backups"
"""The folder in the project that has a folder for each stack without ``backup.to``."""


@dataclass(frozen=True, repr=False)
class OwnKeys:
    """The secrets with which a stack decrypts its snapshots. Each is empty if it is not set or not known."""

    etcd_ca: KeyPair | None = None
    """The source of the key that needs no setting. No rotation changes this CA, and no worker has it."""
    stored: str = ""
    """The value of ``SNAPSHOT_IDENTITY_KEY``, with the newest identity first."""

    @property
    def identity(self) -> str:
        """All identities, one on each line."""
        derived = keys.derive_identity(self.etcd_ca.key) if self.etcd_ca else ""
        return f"{derived}\n{self.stored}".strip()

    @property
    def recipients(self) -> list[str]:
        """The public keys that every new snapshot is encrypted to."""
        identities = [keys.derive_identity(self.etcd_ca.key)] if self.etcd_ca else []
        with suppress(SnapshotError):  # whatever decrypts with an invalid identity reports it
            identities.append(str(keys.identities(self.stored)[0]))
        return [keys.recipient_of(identity) for identity in identities]


@dataclass(frozen=True)
class SnapshotTarget:
    """The storage of a cluster's snapshots, and the public keys that they are encrypted to."""

    cluster: str
    storage: SnapshotStorage
    recipients: tuple[str, ...]

    @classmethod
    def of(cls, topology: Topology, base: Path, own: OwnKeys) -> "SnapshotTarget":
        """Return the target of a stack whose file is in ``base``. It also has one with ``backup: false``."""
        configured = topology.backup.recipients if topology.backup else ()
        return cls(topology.name, storage_for(topology, base), tuple(dict.fromkeys((*own.recipients, *configured))))


def storage_for(topology: Topology, base: Path) -> SnapshotStorage:
    """Return the snapshot storage of a stack whose file is in ``base``, or that of its rehearsal."""
    backup = topology.backup
    if not backup or backup.to is None:
        return default_storage(topology.stack or topology.name, base)
    return SnapshotStorage(os.environ.get(REHEARSAL_FOLDER) or backup.to, base, backup.endpoint, backup.region)


def default_storage(stack: str, base: Path) -> SnapshotStorage:
    """Return the stack's own folder in the project, or that of its rehearsal."""
    return SnapshotStorage(os.environ.get(REHEARSAL_FOLDER) or f"{DEFAULT_FOLDER}/{stack}", base, is_default=True)


def check_recipients(topology: Topology) -> Iterator[Finding]:
    """Yield a finding for each recipient that looks right but has an invalid checksum."""
    configured = topology.backup.recipients if topology.backup else ()
    for text in keys.invalid_recipients(configured):
        hint = "copy it again from `talos-stacks etcd key`, or from where the key was generated"
        path = ("backup", "recipients", configured.index(text))
        yield Finding.at(path, text, "has an invalid checksum, probably from a typo", hint)
