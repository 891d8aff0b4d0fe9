"""The one assembly of the gates that protect the cluster from the change of a node."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.workload.decision import Change
from talos_stacks.lifecycle.workload.recovery_gate import RecoveryGate
from talos_stacks.lifecycle.workload.spec import WorkloadCheck


class NodeGates:
    """The gates of one operation. Methods raise NotReady and OperationError.

    Call `before` and `after` around each change. `NodeRunner` takes their steps one by one, because it gives its slot
    up while a node waits, and has the gates of a config in between. After the last node, call ``recovery.finish``.
    """

    def __init__(
        self,
        control_planes: Sequence[Addressable],
        credentials: Credentials,
        wait_options: WaitOptions,
        check: WorkloadCheck,
        excused: Collection[str] = (),
    ) -> None:
        """``excused`` names the nodes that the user holds or retires. Nothing waits for their workloads."""
        self.leases = LeaseGate(control_planes, credentials, wait_options)
        self.recovery = RecoveryGate(control_planes, credentials, wait_options, check, self.leases, excused)

    async def wait_for_turn(self, machine: Addressable, change: Change) -> None:
        while await self.recovery.must_wait(machine, change):
            await self.recovery.wait_for_turn(machine, change)

    async def before(self, machine: Addressable, change: Change) -> None:
        """Wait until the node may change, and put it and its workloads on the list."""
        await self.wait_for_turn(machine, change)
        await self.leases.record(machine)
        await self.recovery.record(machine, replace(change, is_repair=not self.leases.is_required(machine)))

    async def after(self, machine: Addressable) -> None:
        """Wait for the node's restarted kubelet, and for its workloads."""
        if self.leases.is_required(machine):
            await self.leases.wait(machine, has_restarted=True)
            await self.leases.confirm(machine)
        await self.recovery.wait(machine)

    async def abandon(self, machine: Addressable) -> None:
        """Leave on the list what is not healthy, because the node's change has failed."""
        await self.leases.abandon(machine)
        await self.recovery.abandon(machine)

    def follow(self, moved: Addressable) -> None:
        self.leases.follow(moved)
        self.recovery.follow(moved)
