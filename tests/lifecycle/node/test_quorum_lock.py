"""The lock that lets only one control plane of a cluster go down at a time."""

from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.locks import cluster_lock, release_and_remove
from talos_stacks.lifecycle.node.etcd_member import quorum_lock


def lock(memory, **credentials):
    return quorum_lock(memory["cp1"].ref, replace(memory.credentials, **credentials), memory.wait_options())


async def test_waiter_that_gives_up_does_not_free_the_lock_for_the_next(memory):
    async with lock(memory):
        for _ in range(2):
            with pytest.raises(NotReady):
                async with lock(memory):
                    pass


async def test_another_cluster_does_not_wait(memory):
    async with lock(memory), lock(memory, ca=b"another CA"):
        assert memory.clock.now == 0


async def test_failed_holder_leaves_no_lock_file(memory):
    with pytest.raises(ZeroDivisionError):
        async with lock(memory):
            raise ZeroDivisionError
    assert not Path(cluster_lock(memory.credentials).lock_file).exists()


async def test_lock_is_released_although_its_file_belongs_to_another_user(memory, monkeypatch):
    def deny(*_, **__):
        raise PermissionError

    held = cluster_lock(memory.credentials)
    held.acquire()
    with monkeypatch.context() as patch:
        patch.setattr(Path, "unlink", deny)
        release_and_remove(held)
    assert not held.is_locked
