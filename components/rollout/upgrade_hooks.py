"""The hook before a node's Talos upgrade."""

import pulumi

from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.steps import Step, StepKind

from .preparation import NodeHooks


class UpgradeHooks(NodeHooks):
    """Prepares each node for its Release. The upgrade runs the quorum check itself, right before the reboot."""

    async def before_upgrade(self, args: pulumi.ResourceHookArgs) -> None:
        """Begin the upgrade, unless the node has taken it in the drain of a machine change."""
        node = self._topology.node(args.name)
        if self._pairs.has_taken_early(node, StepKind.UPGRADE):
            return
        if await self._preparation.etcd_exists() is False or await self._wait_for_response(node):
            return  # A new cluster, or a node in maintenance mode, has nothing to upgrade.
        await self._preparation.wait_for_removals(node)
        operation = NodeOperation(node, StepKind.UPGRADE, self._upgrade)
        operation.interrupted = await self._preparation.start_upgrades()
        plan = await self._pairs.planner.plan()
        if later_steps := plan.sharing_drain(node.name, StepKind.UPGRADE):
            await self._pairs.share_drain(operation, [Step(StepKind.UPGRADE), *later_steps])
        operation.has_restarted = not operation.shared
        operation.change = await self._pairs.describe(operation, lambda name: [self._registry.releases.get(name)])
        await self._pairs.begin(operation)

    async def _upgrade(self, operation: NodeOperation) -> None:
        if operation.shared:
            await self._pairs.shared_drain.run(operation)
        else:
            await self._pairs.shared_drain.pull_settings.apply(operation.node)
            await self._pairs.shared_drain.prepare_upgrade(operation.node)
