"""Give the gates and the late dependencies the rollout plan, once the configs are generated."""

from collections.abc import Collection, Iterable
from dataclasses import replace
from functools import cached_property

import pulumi

from talos_stacks.core.concurrency import Once
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.lifecycle.rollout.changes import early_config
from talos_stacks.lifecycle.rollout.plan import RolloutPlan, StepKind, UpdateFacts
from talos_stacks.lifecycle.updates.pending import PendingChanges, deployed_node, desired_node, plan_changes
from talos_stacks.machineconfig.manual_edits import is_revert_requested
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology

from .registry import NodeRegistry


class Planner:
    """The plan of one update. Like the registry, use it only in hooks and late dependencies."""

    def __init__(
        self,
        topology: Topology,
        state: DeployedState,
        registry: NodeRegistry,
        replaced: Collection[str] = (),
        growing: Collection[str] = (),
    ) -> None:
        """``replaced`` names the nodes that the update removes and joins again."""
        self._topology = topology
        self._state = state
        self._registry = registry
        self._replaced = frozenset(replaced)
        self._growing = frozenset(growing)
        self.plan = Once(self._plan)
        """Returns the plan, without the machine changes that only their hooks learn of."""

    async def has_step(self, node: Node, kind: StepKind) -> bool:
        """Return whether a node takes a step of this kind."""
        return any(step.kind is kind for step in (await self.plan()).steps.get(node.name, ()))

    async def changing_nodes(self) -> set[str]:
        """Return the nodes that have a step, or get their config again in order to revert a manual edit."""
        return {*(await self.plan()).steps, *filter(is_revert_requested, self._state.nodes)}

    async def plan_with_power_off(self, node: Node) -> RolloutPlan:
        """Return the plan of one node whose platform is about to power it off."""
        facts = replace(self._facts, machines={node.name: True})
        return plan_changes(await self._pending([node]), facts, only=node)

    async def changes_kubernetes(self) -> bool:
        """Return whether Pulumi updates the Kubernetes resource. This compares no configs, so a preview stays fast."""
        existing = [node for node in self._topology.nodes if node.name in self._state.nodes]
        pending = await self._pending(existing)
        return any(pending.updates_kubernetes_resource(node) for node in existing)

    async def early_config(self, node: Node) -> str:
        """Return the config that a node boots in a shared drain."""
        return early_config(deployed_node(self._state, node.name), desired_node(await self._pending([node]), node))

    @cached_property
    def _facts(self) -> UpdateFacts:
        return UpdateFacts(self._replaced, is_partial=is_partial_update(pulumi.get_stack()), growing=self._growing)

    async def _plan(self) -> RolloutPlan:
        return plan_changes(await self._pending(self._topology.nodes), self._facts)

    async def _pending(self, nodes: Iterable[Node]) -> PendingChanges:
        """Wait for the configs of the nodes that the caller will ask about."""
        configs = {node.name: await self._registry.config_of(node.name) for node in nodes}
        return PendingChanges(self._topology, self._state, lambda node: configs[node.name])
