"""What a stack file says of snapshots, and what of it only the library of age keys knows to be wrong."""

import os
from collections.abc import Iterator
from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.lifecycle.snapshots import keys
from talos_stacks.lifecycle.snapshots.storage import Place
from talos_stacks.topology.settings import Backup

IDENTITY = "snapshotIdentity"
"""The key of the stack's configuration that has the age identity of its snapshots, a secret."""


REHEARSED = "TALOS_STACKS_SNAPSHOTS"
"""The variable with the folder for snapshots of a rehearsal: never where those of the real cluster are."""


def place_of(backup: Backup, base: Path) -> Place:
    """Return where a stack file in the folder ``base`` keeps snapshots, or where a rehearsal does."""
    return Place(os.environ.get(REHEARSED) or backup.to, base, backup.endpoint, backup.region)


def not_recipients(backup: Backup | None) -> Iterator[Finding]:
    """Yield the recipients that nobody could encrypt to: they have the right form, and a letter is wrong."""
    given = backup.recipients if backup else ()
    for text in keys.not_recipients(given):
        cure = "copy it again from `talos-stacks etcd key`, or from where the key was made"
        yield Finding.at(("backup", "recipients", given.index(text)), text, "is misspelt: its checksum is wrong", cure)
