"""Let joining nodes through the firewalls of the existing nodes, before any node changes.

Applying the existing nodes' whole configs first would not do. A config may need a reboot, for which etcd needs the
joining node's vote. It may only be staged. And a retiring node gets no config, although it is still an etcd member.
"""

import asyncio
from dataclasses import replace
from functools import partial

import pulumi

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.findings import join_names
from talos_stacks.health.conditions import API_RESPONDS
from talos_stacks.health.polling import all_of
from talos_stacks.machineconfig.firewall import RULE_KIND, RuleSet, with_sources
from talos_stacks.machinery import parse_configuration

from ..state.deployed import AppliedConfig
from .amendment import Amendment
from .context import RolloutContext, RolloutPart

_TIMEOUT = 30.0  # seconds for a node that has just responded


class FirewallAccess(RolloutPart):
    """Adds the addresses of joining nodes to the running rules. Each node's ConfigurationApply then replaces them."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context)
        deployed = self._state.nodes.values()
        known = {node.address for node in deployed}
        self._joining = [node for node in self._topology.nodes if str(node.address) not in known]
        firewalled = (node for node in deployed if RULE_KIND in node.text and node.name not in context.held)
        self._pending = list(firewalled) if self._joining else []
        self._wait_options = replace(context.wait_options, timeout=min(context.wait_options.timeout, _TIMEOUT))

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
        desired, credentials = await self._desired_config(member), await self._credentials()
        if desired == member.text and member.mode != "staged":
            return
        async with self._wait_options.client_pool(credentials) as client_pool:
            if await API_RESPONDS.unmet(client_pool, member):
                return
        addresses = [address for node in self._joining for address in node.addresses]
        extend = partial(with_sources, desired=RuleSet.of(parse_configuration(desired)), addresses=addresses)
        names = join_names((node.name for node in self._joining), limit=3)
        amendment = Amendment(f"the firewall rules for {names}", extend, extend)
        await amendment.apply(member, credentials, self._wait_options)
        self._pending.remove(member)

    async def _desired_config(self, member: AppliedConfig) -> str:
        """Return the node's next config. For a retiring node, return that of another node with its role."""
        peers = (node.name for node in self._topology.nodes if node.is_controlplane == member.is_controlplane)
        name = member.name if member.name in self._registry.configs else next(peers, None)
        return (name and await self._registry.configs[name].future()) or member.text
