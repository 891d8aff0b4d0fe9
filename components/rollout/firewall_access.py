"""Let joining nodes through the firewalls of the existing nodes, before any node changes.

Applying the existing nodes' whole configs first would not do. A config may need a reboot, for which etcd needs the
joining node's vote. It may only be staged. And a retiring node gets no config, although it is still an etcd member.
"""

import asyncio
from collections.abc import Sequence
from functools import partial

import pulumi

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.health.polling import all_of
from talos_stacks.machineconfig.firewall import RULE_KIND, RuleSet, with_sources
from talos_stacks.machinery import parse_configuration
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.topology import Node, Topology

from .amendment import Amendment
from .context import RolloutContext, RolloutPart


class FirewallAccess(RolloutPart):
    """Adds the addresses of joining nodes to the running rules. Each node's ConfigurationApply then replaces them."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context)
        deployed = self._state.nodes.values()
        known = {node.address for node in deployed}
        known.update(str(move.node.address) for move in pending_moves(self._topology, self._state))  # admitted by now
        self._joining = [node for node in self._topology.nodes if str(node.address) not in known]
        firewalled = (
            node for node in deployed if node.configuration.of_kind(RULE_KIND) and node.name not in context.held
        )
        self._pending = list(firewalled) if self._joining else []

    async def open_all(self) -> None:
        """Extend the rules of all nodes that respond. No node may hold a rollout slot yet.

        A failure is only a warning, because this update may repair the node.
        """

        async def try_open(member: AppliedConfig) -> None:
            try:
                await self._open(member)
            except (NotReady, TalosError) as error:
                pulumi.log.warn(f"{error}; the firewall of {member.name} may block new nodes until its config changes")

        await asyncio.gather(*map(try_open, self._pending))

    async def open_control_planes(self) -> None:
        """Retry the control planes that `open_all` missed, while holding their slot. Raises NotReady and TalosError."""
        await all_of(self._open(member) for member in self._pending if member.is_controlplane)

    async def _open(self, member: AppliedConfig) -> None:
        desired = await self._registry.config_of(rules_source(self._topology, member)) or member.text
        if desired == member.text and member.mode != "staged":
            return
        amendment = admission(self._joining, desired)
        if await amendment.apply_if_reachable(member, await self._credentials(), self._wait_options):
            self._pending.remove(member)


def admission(nodes: Sequence[Node], desired: str) -> Amendment:
    """Return the amendment that lets these nodes through a firewall, as far as the ``desired`` config does."""
    addresses = [address for node in nodes for address in node.addresses]
    extend = partial(with_sources, desired=RuleSet.of(parse_configuration(desired)), addresses=addresses)
    return Amendment(f"the firewall rules for {join_names((node.name for node in nodes), limit=3)}", extend, extend)


def rules_source(topology: Topology, member: AppliedConfig) -> str:
    """Return the node whose next config has the rules for this one: itself, or if it retires, another with its role."""
    peers = [node.name for node in topology.nodes if node.is_controlplane == member.is_controlplane]
    return member.name if member.name in peers else next(iter(peers), "")
