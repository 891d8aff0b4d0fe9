"""What an update does once, before the first node gets a rollout slot."""

import asyncio
from collections.abc import Collection, Sequence

import pulumi

from talos_stacks.core.concurrency import Once
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.topology import Node, Topology

from .context import RolloutContext, RolloutPart
from .hook_pairs import HookPairs
from .upgrade_preflight import UpgradePreflight
from .upgrade_repair import UpgradeRepair


class Preparation(RolloutPart):
    """Any hook may be the first to ask for a step here. The others then wait for its result."""

    def __init__(self, context: RolloutContext, pairs: HookPairs, whole: Topology, leaving: Collection[object]) -> None:
        """``whole`` includes the held nodes. ``leaving`` are the control planes that this update removes."""
        super().__init__(context)
        self._pairs = pairs
        self._gates = pairs.gates
        self._whole = whole
        self._preflight = UpgradePreflight(context, self._gates.probe)
        self._repair = UpgradeRepair(context, pairs)
        self.retiring = [node for node in whole.retiring if node in leaving or node.name in self._state.memberships]
        """The retiring nodes that may still be in the cluster."""
        self._etcd_exists = Once(self._gates.probe.etcd_exists)
        self.prepare_cluster = Once(self._prepare_cluster)
        """Opens the firewalls for the joining nodes, and removes the dead retiring ones."""
        self._nodes_repaired = Once(self._repair_nodes)
        self._upgrades_prepared = Once(self._prepare_upgrades)
        self._uncordoning = asyncio.Lock()

    async def etcd_exists(self) -> bool | None:
        """Return whether the cluster has etcd, or None if that is unknown. The nodes are queried once per update.

        Only True holds back a first config, because the nodes of a new cluster are still booting. Only False lets a
        change pass without a slot, because an unreachable cluster may be running. A kubeadm cluster always has etcd,
        but ``pulumi.RunError`` is raised if a node was reverted to kubeadm.

        If a first update has failed before the bootstrap, a silent control plane counts as having none. Its gates would
        wait for a healthy cluster, and the bootstrap follows them. The bootstrap itself assumes nothing.
        """
        if self._topology.migration:
            await self._gates.migration.check_no_node_reverted()
            return True
        exists = await self._etcd_exists()
        has_never_run = not self._state.is_bootstrapped and not self._state.is_import(self._topology)
        return False if exists is None and self._state.nodes and has_never_run else exists

    async def interrupted(self) -> Sequence[str]:
        """Return the nodes that an interrupted update has drained."""
        return await self._preflight.interrupted()

    async def wait_for_removals(self, changing: Node) -> None:
        """Wait until replaced control planes have left etcd, because two going down at once could cost quorum.

        A joining node must not wait for this: the next control plane only leaves once that node votes.
        """
        await self.prepare_cluster()
        if changing.name in self._state.nodes.keys() - self._state.configured:  # It resumes its replacement.
            return
        memberships = self._registry.memberships
        names = [node.name for node in self._topology.controlplanes if node.name in memberships]
        await asyncio.gather(*(self._pairs.time_limit.wait_unless_postponed(name, memberships[name]) for name in names))

    async def start_upgrades(self, node: Node) -> Sequence[str]:
        """Run the preflight for a node's upgrade, and return the nodes with an interrupted upgrade."""
        await self._nodes_repaired()
        if is_partial_update(pulumi.get_stack()) and node.name in self._state.ahead.rollbacks:
            await self._repair.run([node], ())
        return await self._upgrades_prepared()

    async def start_kubernetes_upgrade(self) -> None:
        """Give the nodes what the provider's preflight and pulls need from the new configs."""
        await self._nodes_repaired()
        await self._pairs.shared_drain.pull_settings.apply_to_all(StepKind.KUBERNETES)

    async def remove_leftover_cordons(self, *, is_early: bool = False) -> None:
        """Uncordon the nodes that an earlier run left drained. Call this early, and once every node has finished."""
        from talos_stacks.lifecycle.node.leftover_cordons import Occasion, remove_leftover_cordons

        async with self._uncordoning:
            if is_early and not await self.interrupted():  # which also remembers who goes first
                return
            await remove_leftover_cordons(
                {str(node.address) for node in self._topology.nodes},
                [NodeRef.of(node) for node in self._control_planes],
                await self._credentials(),
                self._wait_options.report,
                Occasion.BEFORE_UPDATE if is_early else Occasion.AFTER_UPDATE,
            )

    async def remove_dead_nodes(self) -> None:
        """Remove the etcd members and Nodes of the retiring nodes that are dead."""
        from .dead_member import remove_dead_member  # not needed in a preview

        async def remove(node: Node) -> None:
            if await remove_dead_member(self._whole, node, await self._credentials()):
                self.retiring = [other for other in self.retiring if other != node]

        await asyncio.gather(*map(remove, self.retiring))

    async def _prepare_cluster(self) -> None:
        async with self._uncordoning:  # waits for the early removal of leftover cordons
            await self._gates.firewalls.open_all()
        await self.remove_dead_nodes()

    async def _prepare_upgrades(self) -> Sequence[str]:
        await self._pairs.shared_drain.pull_settings.apply_to_all(StepKind.UPGRADE)
        await self._gates.probe.gates()  # Renewals count from now on, so the first node's can come during the pull.
        interrupted = await self._preflight.run()
        self._gates.survey.refresh("worker")  # Workers may have been queued since long before the preflight ended.
        return interrupted

    async def _repair_nodes(self) -> None:
        """In a partial update, only a node's own hook shows that Pulumi has selected it for an upgrade."""
        nodes = (
            () if is_partial_update(pulumi.get_stack()) else (*self._topology.controlplanes, *self._topology.workers)
        )
        await self._repair.run(nodes, await self.interrupted())


class NodeHooks(RolloutPart):
    """The base class of the hooks around one kind of change. They describe an operation, and supply its action."""

    def __init__(self, pairs: HookPairs, preparation: Preparation) -> None:
        super().__init__(pairs.context)
        self._pairs = pairs
        self._preparation = preparation
        self._gates = pairs.gates
        self._probe = pairs.gates.probe

    async def _wait_for_response(self, node: Node) -> bool:
        """Wait without a slot, which a joining node may need meanwhile. Return whether it is in maintenance mode."""
        if node.name in self._state.configured:
            return await self._probe.wait_unless_dead(node)
        return await self._probe.wait_for_response(node)
