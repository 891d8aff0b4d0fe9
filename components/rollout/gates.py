"""The gates of an update, and the `NodeRunner` that passes each node through them."""

from functools import cached_property
from typing import TYPE_CHECKING

import pulumi

from talos_stacks.lifecycle.health.cluster import wait_to_join
from talos_stacks.lifecycle.rollout.health import HealthProbe, HealthSurvey
from talos_stacks.lifecycle.rollout.scheduler import RolloutScheduler
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.topology import Node

from .context import RolloutContext, RolloutPart
from .firewall_access import FirewallAccess
from .hardware_gate import HardwareGate
from .image_drift import check_image_drift
from .migration_gates import MigrationGates

if TYPE_CHECKING:  # not needed in a preview
    from talos_stacks.lifecycle.rollout.runner import NodeRunner

    from .effect_gate import EffectGate
    from .network_gate import NetworkGate


class Gates(RolloutPart):
    """Provides the runner's `ConfigGates`. Only the runner decides which gates a node passes, and in which order."""

    def __init__(self, context: RolloutContext, probe: HealthProbe) -> None:
        super().__init__(context)
        topology = context.topology
        self.probe = probe
        # In a kubeadm migration, a node that has yet to join is not unhealthy: it cannot start any earlier.
        present = (node for node in topology.nodes if not topology.migration or node.name in self._state.joined)
        self.survey = HealthSurvey(probe, present)
        soak = None
        if topology.soak_seconds and not pulumi.runtime.is_dry_run():
            from talos_stacks.lifecycle.rollout.soak import Soak  # not needed in a preview

            soak = Soak.of(topology, self._control_planes, self._credentials, self._wait_options)
        self.scheduler = RolloutScheduler(topology, probe, self.survey, soak)
        self.hardware = HardwareGate(context)
        self.migration = MigrationGates(context)
        self.firewalls = FirewallAccess(context)

    @cached_property
    def effects(self) -> "EffectGate":
        """The gate that waits until a config has taken effect."""
        from .effect_gate import EffectGate

        return EffectGate(self._context)

    @cached_property
    def network(self) -> "NetworkGate":
        """The gate that tries a network change."""
        from .network_gate import NetworkGate

        return NetworkGate(self._context, self.probe, self.effects)

    @cached_property
    def runner(self) -> "NodeRunner":
        """The runner of every change of a node."""
        from talos_stacks.lifecycle.rollout.runner import NodeRunner

        return NodeRunner(
            self._topology,
            self._control_planes,
            self._credentials,
            self._wait_options,
            probe=self.probe,
            scheduler=self.scheduler,
            effects=self.effects,
            config_gates=self,
        )

    async def wait_until_can_join(self, node: Node) -> None:
        """Wait until the cluster can take a new node."""
        if self._topology.migration:
            await self.migration.wait_until_can_join(node)
        if not node.is_controlplane:
            return
        if any(member.name in self._context.held for member in self._control_planes):
            # No other gate waits for a held member, and etcd adds none while one is down.
            await wait_to_join(node, self._control_planes, await self._credentials(), wait_options=self._wait_options)
        await self.firewalls.open_control_planes()

    async def wait_for_vip_release(self, node: Node) -> None:
        """In a kubeadm migration, wait until no kubeadm node has the VIP that this node's config claims."""
        if self._topology.migration and NodeFacts(self._topology, node).vip:
            await self.migration.wait_for_vip_release(node)

    async def wait_for_earlier_trial(self, node: Node) -> None:
        """Wait until Talos has reverted the trial of an interrupted update."""
        await self.network.record(node)

    async def check_hardware(self, node: Node, *, is_new: bool) -> None:
        """Reject a config that does not fit the machine."""
        await self.hardware.check(node, is_new=is_new)

    async def reject_known_failure(self, node: Node, config: str) -> None:
        """Reject a change that has failed on another node."""
        await self.effects.reject_known_failure(node, config)

    async def check_image_drift(self, node: Node, config: str) -> None:
        """Reject a config that would revert a Kubernetes upgrade made outside Pulumi."""
        applied = self._state.nodes.get(node.name)
        if applied and not self._topology.migration:
            await check_image_drift(node, applied, config, await self._credentials(), self._wait_options)

    def changed_settings(self, node: Node, config: str) -> frozenset[str]:
        """Return the names of the settings in which a config differs from the node's deployed one."""
        applied = self._state.nodes.get(node.name)
        effects = effects_of_texts(applied.text, config, self._topology.talos_of(node).minor) if applied else ()
        return frozenset(".".join(map(str, effect.setting[:2])) for effect in effects)

    async def wait_for_network(self, node: Node) -> None:
        """Let a network change that had no trial take effect."""
        await self.network.settle(node)
