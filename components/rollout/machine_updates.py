"""Put the in-place updates of a program's own machines behind the gates, one at a time.

Nothing says which of another provider's updates stop a machine, so its node is drained for each.
"""

import asyncio
from collections.abc import Collection
from dataclasses import replace

from talos_stacks.clients.talos import Credentials
from talos_stacks.core.progress import consequence
from talos_stacks.lifecycle.node.machine_change import prepare_power_off
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.rollout.runner import NodeRunner
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutStopped
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from .context import log_progress
from .hook_pairs import start_heartbeat
from .located_nodes import LocatedNodes


class MachineUpdates(LocatedNodes):
    """These updates precede the rest of the rollout, because an address is known only after its machine's step."""

    def __init__(
        self, topology: Topology, state: DeployedState, credentials: Credentials, replaced: Collection[str]
    ) -> None:
        """``replaced`` names the nodes whose machines are gone. It grows during the update."""
        super().__init__(topology, state, {}, credentials, replaced)
        self._turn = asyncio.Lock()
        self._begun: dict[str, tuple[NodeRunner, NodeOperation]] = {}
        self._has_begun = False
        self._unfinished = ""  # the node that has the turn, or has failed in it

    async def find_unhealthy(self, nodes: Collection[Node]) -> frozenset[str]:
        return await self._gates().probe.find_unhealthy([self._located(node) for node in nodes])

    async def begin(self, node: Node) -> None:
        """Pass the gates, and drain the node. Call `finish` or `fail` once the provider has made its change."""
        await self._turn.acquire()
        try:
            if self._unfinished:
                raise RolloutStopped(consequence(f"{node.name} was not changed because {self._unfinished} failed"))
            self._unfinished = node.name
            if not self._has_begun:
                self._has_begun = True
                await self._clear_obstacles({node.name})
            gates = self._gates()
            self._node_gates = await gates.probe.gates()
            change = NodeChange(nodes=[node.name], takes_down=True)
            operation = NodeOperation(self._located(node), StepKind.MACHINE, self._drain, locks_quorum=True)
            operation.change = change if node.role in self._soaked_roles else replace(change, kind=StepKind.MACHINE)
            self._soaked_roles.add(node.role)
            await gates.runner.begin(operation)
        except BaseException:
            self._turn.release()
            raise
        start_heartbeat(operation)
        self._begun[node.name] = gates.runner, operation

    async def finish(self, node: Node) -> None:
        """Wait until the node and its workloads are back, if it was drained."""
        if begun := self._begun.pop(node.name, None):
            try:
                await begun[0].finish(begun[1])
                self._unfinished = ""
            finally:
                self._turn.release()

    async def fail(self, node: Node) -> None:
        """Begin no further update, because the provider has failed."""
        if begun := self._begun.pop(node.name, None):
            try:
                await begun[0].fail(begun[1])
            finally:
                self._turn.release()

    async def confirm(self) -> None:
        """Wait for workloads that may still fail, once all machines have changed."""
        if self._node_gates:
            await self._node_gates.recovery.confirm()

    async def _drain(self, operation: NodeOperation) -> None:
        located = (self._located(node) for node in (*self._topology.nodes, *self._topology.retiring) if self._has(node))
        task = Outage(**outage_fields(self._topology, operation.node, [it for it in located if it.is_controlplane]))
        operation.prior = await prepare_power_off(
            task,
            self._credentials,
            log_progress,
            shut_down=False,
            is_running=None,
            holds_quorum_lock=operation.holds_quorum_lock,
        )
        operation.may_be_cordoned = True

    def _has(self, node: Node) -> bool:
        return node.name in self._addresses
