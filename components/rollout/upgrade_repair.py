"""Repair a node that an unfinished update has broken, before an upgrade that would wait for its health in vain."""

from collections.abc import Collection, Sequence

import pulumi

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.machine_config import COMPONENTS, PROXY
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.lifecycle.health.polling import all_of, label
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.machineconfig.config_images import kubernetes_images, with_kubernetes_images
from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import network_changes
from talos_stacks.machinery.releases.versions import Contract, image_version
from talos_stacks.topology import Node

from .context import RolloutContext, RolloutPart
from .hook_pairs import HookPairs


class UpgradeRepair(RolloutPart):
    """A node's config follows its upgrades. But a reverted or corrected config may be what the upgrades need."""

    def __init__(self, context: RolloutContext, pairs: HookPairs) -> None:
        super().__init__(context)
        self._pairs = pairs
        self._probe = pairs.gates.probe
        self._is_first_update = self._state.kubeconfig is None and not self._state.is_import(self._topology)

    async def run(self, nodes: Sequence[Node], interrupted: Collection[str]) -> None:
        """Roll back those of the nodes whose upgrade has failed, and correct the configs of the unhealthy ones."""
        failed = [node for node in nodes if node.name in self._state.ahead.rollbacks]
        failed = [node for node in failed if await self._pairs.planner.has_step(node, StepKind.UPGRADE)]
        for node in failed:
            await self._pairs.gates.runner.run(NodeOperation(node, StepKind.UPGRADE, self._roll_back, needs_slot=False))
        await self._pairs.shared_drain.repair(interrupted)
        await self._correct_unhealthy()
        await all_of(map(self._probe.wait_until_healthy, failed))

    async def _roll_back(self, operation: NodeOperation) -> None:
        from talos_stacks.lifecycle.talos_upgrade.rollback import roll_back  # not needed in a preview

        node = operation.node
        if await self._probe.is_ready(node) and not await self._probe.find_unhealthy([node]):
            return  # It has recovered since the plan, so it is upgraded like any other node, behind the gates.
        task = self._outage(node)
        await roll_back(task, self._state.releases[node.name], await self._credentials(), self._wait_options.report)

    async def _correct_unhealthy(self) -> None:
        """Correct one node after another, until one stays unhealthy. The upgrade's own gates then decide."""
        if not (self._state.begun.is_unfinished or self._is_first_update) or is_partial_update(pulumi.get_stack()):
            return
        try:
            control_planes = await self._find_unhealthy(self._topology.controlplanes)
            # A later change stops at the first. If more are unhealthy then, the cause is elsewhere.
            for node in control_planes if len(control_planes) == 1 or self._is_first_update else ():
                await self._correct(node)
            for worker in await self._find_unhealthy(self._topology.workers):
                await self._correct(worker)
        except (NotReady, TalosError) as error:
            pulumi.log.warn(f"{error}; the new config has not repaired the node before the upgrade")

    async def _find_unhealthy(self, nodes: Sequence[Node]) -> list[Node]:
        members = [node for node in nodes if node.name in self._state.configured]
        names = await self._probe.find_unhealthy(members)
        return [node for node in members if node.name in names]

    async def _correct(self, node: Node) -> None:
        config, shared_drain = await self._find_correction(node), self._pairs.shared_drain
        if not config or await self._pairs.planner.has_step(node, StepKind.REMOVAL):
            return
        if await self._probe.is_configured(node) and not await shared_drain.has_booted(node, config):
            pulumi.log.info(f"{label(node)}: is unhealthy after a failed update, so its config is corrected first")
            await shared_drain.correct(node, config)
            await self._probe.wait_until_healthy(node)

    async def _find_correction(self, node: Node) -> str:
        """Return the config that the node is to get now, or an empty string if that would change nothing.

        A network change needs its trial, and some apply modes forbid a reboot. The node then gets only an image.
        """
        running, desired = self._state.nodes[node.name].text, await self._registry.config_of(node.name)
        may_reboot = self._topology.rollout.apply_mode in ("auto", "reboot")
        is_safe = may_reboot and not network_changes(parse_documents(running), parse_documents(desired))
        images = kubernetes_images(running) | self._find_image_correction(node, running, desired)
        config = with_kubernetes_images(desired if is_safe else running, images)
        effects = effects_of_texts(running, config, self._topology.talos_of(node).minor)
        return config if any(effect.impact is not Impact.NOTHING for effect in effects) else ""

    def _find_image_correction(self, node: Node, running: str, desired: str) -> dict[str, str]:
        """Return the desired image of the component at which a Kubernetes upgrade has stopped on this node.

        After a first update, any image may be the wrong one. Another minor version must wait for the preflight, and for
        the order of the upgrade.
        """
        names = [component.name for component in COMPONENTS if component is not PROXY]
        if not self._is_first_update:
            names = [name for name in names if name in self._state.ahead.components.get(node.name, ())][-1:]
        old, new = kubernetes_images(running), kubernetes_images(desired)
        return {name: new[name] for name in names if name in new and _minor(old.get(name, "")) == _minor(new[name])}


def _minor(image: str) -> Contract | None:
    version = image_version(image)
    return version.contract if version else None
