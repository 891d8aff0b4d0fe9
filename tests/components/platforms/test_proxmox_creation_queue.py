"""New VMs that share a storage lock are created one at a time."""

import asyncio
from itertools import permutations
from types import SimpleNamespace
from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.nodes.proxmox.platform import CreationQueue

from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

ON_CEPH = {"datastore": "ceph"}
VOLUME_ON_CEPH = {"volumes": {"data": {"slot": 1, "size": 10, "datastore": "ceph"}}}
VOLUME_ON_NFS = {"volumes": {"data": {"slot": 1, "size": 10, "datastore": "nfs"}}}


@pytest.fixture(autouse=True)
def without_pulumi(monkeypatch):
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    monkeypatch.setattr("pulumi.resource_hooks.register_error_hook", lambda _: None)


def queue_hooks(*workers, others=None):
    """Return the hooks for workers with these settings, which are named vm-0, vm-1 and so on."""
    cluster = small_cluster("proxmox")
    cluster["platform"] |= {"imageDatastore": "nfs", "sharedDatastores": ["nfs", "ceph"]}
    cluster["nodes"][0] |= ON_CEPH
    template = cluster["nodes"].pop()
    for number, settings in enumerate(workers):
        cluster["nodes"].append(template | {"name": f"vm-{number}", "address": f"10.30.0.{121 + number}"} | settings)
    return CreationQueue(load(cluster)).hooks(others or pulumi.ResourceHookBinding())


def step(number):
    return SimpleNamespace(name=f"vm-{number}")


def begin(hooks, number):
    return asyncio.create_task(hooks.before_create[-1](step(number)))


async def has_begun(task):
    for _ in range(10):
        await asyncio.sleep(0)
    return task.done() and task.result() is None


@pytest.mark.parametrize(
    ("first", "second", "waits"),
    [
        ({}, {}, True),
        ({}, {"datastore": "local-zfs"}, True),
        ({}, {"host": "pve2"}, False),
        (ON_CEPH, {"host": "pve2"}, False),
        (ON_CEPH, {"host": "pve2", **ON_CEPH}, True),
        (ON_CEPH, {"host": "pve2", **VOLUME_ON_CEPH}, True),
        (ON_CEPH, {"host": "pve2", **VOLUME_ON_NFS}, False),
    ],
)
async def test_vm_waits_only_for_one_on_its_host_or_its_shared_datastore(first, second, waits):
    hooks = queue_hooks(first, second)
    assert await has_begun(begin(hooks, 0))
    later = begin(hooks, 1)
    assert await has_begun(later) is not waits
    hooks.after_create[0](step(0))
    assert await has_begun(later)


@pytest.mark.parametrize("order", list(permutations(range(3))))
async def test_vms_with_several_locks_never_wait_for_each_other(order):
    hooks = queue_hooks(
        {**ON_CEPH, **VOLUME_ON_NFS},
        {"host": "pve2", "datastore": "nfs", **VOLUME_ON_CEPH},
        {"host": "pve2", **ON_CEPH},
    )
    waiting = {number: begin(hooks, number) for number in order}
    while waiting:
        (number,) = [number for number, task in waiting.items() if await has_begun(task)]
        del waiting[number]
        hooks.after_create[0](step(number))


async def test_failed_creation_lets_the_next_vm_begin_and_a_failed_update_does_not():
    hooks = queue_hooks({}, {}, {})
    await begin(hooks, 0)
    later = begin(hooks, 1)
    assert await hooks.on_error[0](step(2)) is False
    assert not await has_begun(later)
    assert await hooks.on_error[0](step(0)) is False
    assert await has_begun(later)


async def test_next_vm_begins_after_the_timeout_if_pulumi_calls_no_hook(monkeypatch):
    monkeypatch.setattr(asyncio.get_running_loop(), "call_later", call_later := Mock())
    hooks = queue_hooks({}, {}, {})
    await begin(hooks, 0)
    second, third = begin(hooks, 1), begin(hooks, 2)
    seconds, expire, name = call_later.call_args.args
    assert seconds == load(small_cluster("proxmox")).rollout.timeout
    expire(name)
    assert await has_begun(second)
    hooks.after_create[0](step(0))  # A late answer must not release the lock of the second VM.
    assert not await has_begun(third)
    third.cancel()


async def test_no_other_hook_can_fail_while_a_vm_holds_its_locks():
    other = Mock()
    hooks = queue_hooks(
        {}, others=pulumi.ResourceHookBinding(before_create=[other], after_create=[other], on_error=[other])
    )
    assert hooks.before_create[:-1] == hooks.after_create[1:] == hooks.on_error[1:] == [other]
