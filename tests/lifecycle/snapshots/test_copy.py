"""A copy of a member's database file is stored only if it has every page that its header counts."""

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.lifecycle.snapshots.create import copy_database
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage
from tests.lifecycle.snapshots.files import cluster_snapshot

DATABASE = cluster_snapshot([])[:-32]


async def test_copy_that_lacks_any_byte_is_not_stored(memory, monkeypatch, tmp_path):
    async def copy(database):
        async def download(*_):
            yield database

        monkeypatch.setattr(Client, "download", download)
        recipients = [settings.recipient_of(settings.new_identity())]
        arguments = (memory.control_planes[0], memory.credentials, SnapshotStorage(".", tmp_path), recipients)
        await copy_database(*arguments, wait_options=memory.wait_options(), name="copy")

    for size in (40, len(DATABASE) - 1):  # The first ends within the header.
        with pytest.raises(SnapshotError, match=f"truncated after {size} bytes"):
            await copy(DATABASE[:size])
    assert list(tmp_path.iterdir()) == []
    await copy(DATABASE)
    assert len(list(tmp_path.iterdir())) == 1
