"""Check for everything that would stop a rotation, without changing a node."""

from collections.abc import Collection
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import CredentialsError, NotReady, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.health.identity import require_identity
from talos_stacks.lifecycle.health.polling import WaitOptions, all_of
from talos_stacks.lifecycle.health.workload.spec import WorkloadCheck
from talos_stacks.lifecycle.node.restart_gate import RollingRestart
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.apply import ConfigUpdater
from talos_stacks.lifecycle.rotation.generate import Pairs
from talos_stacks.state.properties import TOKEN


@dataclass(frozen=True, repr=False)
class RotationPreflight:
    """``talos_cas`` are those that a node may use now. ``leaving`` names the nodes that retire or are replaced."""

    talos_cas: Pairs
    control_planes: list[NodeRef]
    workers: list[NodeRef]
    leaving: Collection[str]
    roster: Roster
    check: WorkloadCheck

    async def run(self, kinds: Collection[str], wait_options: WaitOptions) -> None:
        """Raise OperationError if a node would stop the rotation of one of these secrets."""
        try:
            async with AsyncExitStack() as stack:
                machines = ConfigUpdater(self.talos_cas, self.leaving, wait_options, self.roster)
                await machines.connect(stack)
                await machines.require_changeable([*self.control_planes, *self.workers])
                if len(self.talos_cas) == 1:  # During an earlier rotation, the nodes may accept no common client.
                    await self._pass_gates(kinds, machines, wait_options)
        except (NotReady, TalosError, CredentialsError, KubernetesError) as error:
            raise OperationError(str(error)) from None

    async def _pass_gates(self, kinds: Collection[str], machines: ConfigUpdater, wait_options: WaitOptions) -> None:
        running = machines.running([*self.control_planes, *self.workers])
        await all_of(require_identity(machines.newest, machine) for machine in running)
        if set(kinds) == {"talos"}:  # A new Talos CA restarts nothing.
            return
        check = self.check if TOKEN in kinds else replace(self.check, is_enabled=False)
        await RollingRestart(self.control_planes, self.workers, machines, wait_options, check).wait_until_can_begin()
