"""The steps that run before the Talos provider applies a node's machine config."""

import pulumi

from talos_stacks.deployed.state import ConfigImages
from talos_stacks.health import vip
from talos_stacks.lifecycle.node.spec import NodeRef, Outage
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.machineconfig.impact import Impact, effects_of_texts
from talos_stacks.machineconfig.manual_edits import is_revert_requested
from talos_stacks.topology import Node

from ..changes.config_impact import ApplyInputs, config_in
from .context import NodeTurn, RolloutContext, RolloutPart
from .image_drift import check_image_drift

_REBOOTING_MODES = ("auto", "reboot")
"""The values of ``rollout.applyMode`` that allow a reboot."""


class ConfigApplySteps(RolloutPart):
    """Prepares each node for its ConfigurationApply."""

    def __init__(self, context: RolloutContext, probe: HealthProbe) -> None:
        super().__init__(context)
        self._probe = probe

    async def is_installer_only(self, node: Node, inputs: ApplyInputs) -> bool:
        """Return whether the node at most gets another installer image. It never reads that, so this needs no slot.

        A Kubernetes upgrade has already set and verified its images. The node must run exactly the rest of the config,
        because reverting a manual edit could reboot it.
        """
        from talos_stacks.lifecycle.node.config_change import has_config

        applied, config = self._state.nodes.get(node.name), await config_in(inputs)
        if applied is None or applied.text == config or not applied.differs_by_images_only(config):
            return False
        expected = config.replace(ConfigImages.of(config).installer, applied.images.installer, 1)
        return await has_config(NodeRef.of(node), expected, await self._credentials())

    async def prepare(self, node: Node, inputs: ApplyInputs, turn: NodeTurn) -> None:
        """Check the new config, reboot into it if needed, and move the VIP away. The node must hold a rollout slot."""
        from talos_stacks.lifecycle.node.config_change import ConfigChange

        topology, mode = self._topology, self._topology.rollout.apply_mode
        is_new = await self._probe.wait_for_response(node)
        config, credentials = await config_in(inputs), await self._credentials()
        task = Outage(**outage_fields(topology, node, self._control_planes))
        change = ConfigChange(task, config, credentials, self._wait_options)
        if not is_new and not topology.migration and (applied := self._state.nodes.get(node.name)):
            is_staged = applied.mode == "staged"
            await check_image_drift(node, applied.text, config, credentials, self._wait_options, is_staged=is_staged)
        talos = topology.talos_of(node)
        if mode in _REBOOTING_MODES and not await change.reboot_if_needed(talos, for_any_change=mode == "reboot"):
            await self._probe.wait_until_safe_to_reboot(node)
            if not is_new:
                pulumi.log.warn(f"{node.name}: may reboot without a drain, because its dry run of the config failed")
        turn.note_outage(change.prior)
        turn.may_be_cordoned = not is_new and not change.is_uncordoned
        if node.is_controlplane and mode != "staged":
            await self._hand_off_vip(node, config)

    async def _hand_off_vip(self, node: Node, config: str) -> None:
        """Move the VIP to another control plane if this config can restart the node's API server."""
        applied = self._state.nodes.get(node.name)
        peers = [
            peer for peer in self._topology.controlplanes if peer.name != node.name and peer.name in self._state.nodes
        ]
        if applied is None or not peers:
            return
        effects = effects_of_texts(applied.text, config, self._topology.talos_of(node).minor)
        restarts = any(effect.impact in (Impact.SERVICE, Impact.IDENTITY) for effect in effects)
        if restarts or is_revert_requested(node.name):
            async with self._wait_options.client_pool(await self._credentials()) as client_pool:
                await vip.hand_off(client_pool, node, self._wait_options, peers)
