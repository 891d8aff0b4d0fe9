"""Create one VM at a time on each host and on each shared datastore.

Proxmox VE locks a datastore while it allocates a disk: on one host, or in the whole cluster if the datastore is shared
(``vdisk_alloc`` in pve-storage). A task waits only 10 seconds for that lock, and the provider does not repeat a failed
creation. The copy of a boot image runs without the lock, but it slows down the allocations of the host's other VMs.

The order comes from hooks, because a dependency between VMs would be stored in the state and in saved plans. A waiting
hook occupies one of Pulumi's ``--parallel`` steps. That cannot deadlock, because the VM that it waits for already has
a step, and needs only the provider to finish.
"""

import asyncio
from collections import defaultdict
from contextlib import ExitStack

import pulumi

from talos_stacks.topology import Topology

from .provider import settings_of, vm_of


class CreationQueue:
    """The hooks that make a new VM wait while another one is created on its host or on one of its shared datastores."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._releases: dict[str, ExitStack] = {}
        """What ends the creation of each VM for the queue, by node name."""
        self._wait_hook = pulumi.ResourceHook("wait for other new VMs", self._wait)
        self._created_hook = pulumi.ResourceHook("a VM was created", lambda args: self._release(args.name))
        self._error_hook = pulumi.ErrorHook("a VM was not created", self._release_after_error)

    def hooks(self, others: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
        """Return a VM's hooks. These are next to the provider's step, because Pulumi stops at a hook that fails."""
        after = pulumi.ResourceHookBinding(after_create=[self._created_hook], on_error=[self._error_hook])
        before = pulumi.ResourceHookBinding(before_create=[self._wait_hook])
        return pulumi.ResourceHookBinding.merge(pulumi.ResourceHookBinding.merge(after, others), before)

    async def _wait(self, args: pulumi.ResourceHookArgs) -> None:
        with ExitStack() as releases:
            for name in self._lock_names(args.name):
                await self._locks[name].acquire()
                releases.callback(self._locks[name].release)
            # Pulumi calls no hook if a step fails outside the provider. The provider gives up after the same time.
            timer = asyncio.get_running_loop().call_later(self._topology.rollout.timeout, self._release, args.name)
            releases.callback(timer.cancel)
            self._releases[args.name] = releases.pop_all()

    def _lock_names(self, name: str) -> list[str]:
        """Return the locks of a node's VM. All VMs take them in one order, so that no two wait for each other."""
        settings = settings_of(self._topology)
        node = vm_of(self._topology.node(name))
        datastores = {settings.datastore_of(node, disk) for disk in (None, *node.extra_disks.values())}
        shared = sorted(datastores.intersection(settings.shared_datastores))
        return [f"host {settings.host_of(node)}", *(f"datastore {datastore}" for datastore in shared)]

    def _release(self, name: str) -> None:
        if releases := self._releases.pop(name, None):
            releases.close()

    async def _release_after_error(self, failure: pulumi.ErrorHookArgs) -> bool:
        """Let the next VM begin. The result tells Pulumi not to retry."""
        self._release(failure.name)
        return False
