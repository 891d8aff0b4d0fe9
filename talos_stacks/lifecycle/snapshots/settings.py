"""The stack's snapshot settings, and the validation of recipients, which needs the age library."""

import os
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.internal_variables import REHEARSAL_FOLDER
from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.storage import SnapshotStorage
from talos_stacks.topology.settings import Backup

IDENTITY = "snapshotIdentity"
"""The secret stack configuration key that holds the age identity for snapshots."""


def storage_for(backup: Backup, base: Path) -> SnapshotStorage:
    """Return the snapshot storage of a stack whose file is in ``base``, or that of its rehearsal."""
    return SnapshotStorage(os.environ.get(REHEARSAL_FOLDER) or backup.to, base, backup.endpoint, backup.region)


def local_storage(base: Path) -> SnapshotStorage:
    """Return the folder for a snapshot that cannot go to ``backup.to``."""
    return SnapshotStorage(os.environ.get(REHEARSAL_FOLDER) or "backups", base)


def check_recipients(backup: Backup | None) -> Iterator[Finding]:
    """Yield a finding for each recipient that looks right but has an invalid checksum."""
    configured = backup.recipients if backup else ()
    for text in keys.invalid_recipients(configured):
        hint = "copy it again from `talos-stacks etcd key`, or from where the key was generated"
        path = ("backup", "recipients", configured.index(text))
        yield Finding.at(path, text, "has an invalid checksum, probably from a typo", hint)


def check_own_recipient(backup: Backup | None, identity: str | None) -> Iterator[Finding]:
    """Yield a warning if the stack has a key, ``identity``, that cannot decrypt its snapshots."""
    if backup is None or not identity:
        return
    try:
        own = [str(key.to_public()) for key in keys.identities(identity)]
    except SnapshotError:  # whatever decrypts with an invalid identity reports it
        return
    if set(own).isdisjoint(backup.recipients):
        message = f"lacks the stack's own key {own[0]}, so {IDENTITY} cannot decrypt the snapshots"
        hint = "add that recipient, or keep the identity of another one for `talos-stacks etcd restore --identity FILE`"
        yield Finding.at(("backup", "recipients"), ", ".join(backup.recipients), message, hint)
