"""Describe the deployed and the desired nodes to the rollout plan, from the state and the generated configs."""

from collections.abc import Collection
from dataclasses import astuple, replace

from talos_stacks.deployed.state import DeployedState
from talos_stacks.lifecycle.rollout.plan import Desired, NodeState, plan_rollout, upgrades_kubernetes
from talos_stacks.lifecycle.rollout.steps import RolloutPlan, StepKind
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.machineconfig.manual_edits import is_revert_requested
from talos_stacks.machineconfig.schematic import installed_release, installed_schematic
from talos_stacks.once import Once
from talos_stacks.releases.versions import image_version
from talos_stacks.topology import Node, Topology

from .registry import NodeRegistry


class Planner:
    """The plan of one update. Like the registry, use it only in hooks and late dependencies."""

    def __init__(
        self, topology: Topology, state: DeployedState, registry: NodeRegistry, replaced: Collection[str] = ()
    ) -> None:
        """``replaced`` names the nodes that the update removes and joins again."""
        self._topology, self._state, self._registry, self._replaced = topology, state, registry, frozenset(replaced)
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
        desired = Desired({node.name: await self.desired(node)}, self._topology, self._replaced, {node.name: True})
        return plan_rollout({node.name: self.deployed(node.name)}, desired)

    async def changes_kubernetes(self) -> bool:
        """Return whether any node gets another Kubernetes image. This compares no configs, so a preview stays fast."""
        version = self._topology.versions.kubernetes
        for node in self._topology.nodes:
            if node.name not in self._state.nodes or node.hold:
                continue
            old, new = self.deployed(node.name), await self.desired(node)
            if upgrades_kubernetes(old, new):
                return True
            # A config can be unknown in a preview, for example before a rotation.
            if not new.config and any(image_version(image) != version for image in old.kubernetes.values()):
                return True
        return False

    def deployed(self, name: str) -> NodeState:
        """Return what a node has according to the state."""
        state = self._state
        applied, installed = state.nodes.get(name), state.releases.get(name)
        node = NodeState(
            talos=astuple(installed) if installed else None,
            kubernetes=state.kubernetes_images_of(name),
            has_data=name not in state.reset_nodes and name not in state.replaced_nodes,
        )
        return replace(node, address=state.addresses[name], config=applied.text) if applied else node

    async def desired(self, node: Node) -> NodeState:
        """Return what a node is to have."""
        topology, config = self._topology, await self._registry.config_of(node.name)
        talos = (installed_release(topology, node), installed_schematic(topology.image_of(node)))
        return NodeState(
            str(node.address), talos if topology.installs(node) else None, kubernetes_images(config), config
        )

    async def _plan(self) -> RolloutPlan:
        topology, state = self._topology, self._state
        # After a failed removal, the state has only the node's Membership.
        retiring = [node.name for node in topology.retiring if node.name in state.memberships]
        staying = [node.name for node in topology.nodes if node.name in state.nodes]
        desired = Desired({node.name: await self.desired(node) for node in topology.nodes}, topology, self._replaced)
        return plan_rollout({name: self.deployed(name) for name in (*staying, *retiring)}, desired)
