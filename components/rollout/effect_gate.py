"""The effect gate of an update, which also knows the state and the desired configs."""

import asyncio
from collections.abc import Iterator
from functools import partial

import pulumi

from talos_stacks.clients.talos import TalosError
from talos_stacks.core.concurrency import Once
from talos_stacks.lifecycle.health.polling import NODE_PROBE, retry_unknown
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.inspection.effects import GATED, Inspection
from talos_stacks.lifecycle.inspection.node_marks import marks_in
from talos_stacks.lifecycle.node.config_markers import MARK
from talos_stacks.lifecycle.rollout.effects import EffectCheck, MarkGate
from talos_stacks.machineconfig.network_changes import is_same_except_for_rules
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.topology import Node

from .context import RolloutContext


class EffectGate(EffectCheck):
    """Keeps a config that has failed on one node from the others, also in later updates."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context.topology, context.control_planes, context.credentials, context.wait_options)
        self._state = context.state
        self._registry = context.registry
        self._unchanged = Once(self._inspect_unchanged_nodes)

    async def record(self, node: Node, *, is_new: bool = False) -> None:
        """Note the faults that a node has before a change."""
        await super().record(node, is_new=is_new)
        if is_new and node.name in self._state.nodes:
            self.record_unknown(node)

    async def reject_known_failure(self, node: Node, config: str) -> None:
        """Raise RunError if the node would get a change that has failed on another node. Call `record` first.

        Pulumi records an apply as done even if its gate fails, so each repeated update would break one more node.
        """
        before = self._before[node.name]
        desired = (await self._inspect_with_retry([node], config))[node.name]
        pending = desired.new_since(before)
        if not (pending or before.unknown or desired.unknown):
            return
        for name, other in (await self._unchanged()).items():
            if name == node.name:
                continue
            if reason := next(_objections(before, desired, name, other), None):
                raise pulumi.RunError(f"{node.name} was not changed, because {reason}")
            # A node that is down must not block the others, whose change may be its repair.
            if any(fault in pending for effect in other.unknown for fault in desired.faults.get(effect, ())):
                pulumi.log.warn(f"{node.name}: cannot check whether its change has already failed on {name}")

    async def wait_for_new_cluster(self) -> None:
        """Wait for the nodes that were configured without a rollout slot, in this update or in an interrupted one."""
        has_run_before = self._state.kubeconfig or self._state.is_import(self._topology)
        if not has_run_before:
            self._before, self._after = {}, {}
            gates = {node.name: await self._mark_gate(node, is_new=True) for node in self._topology.nodes}
            self._mark_gates = {name: gate for name, gate in gates.items() if gate.is_required}
        nodes = (node for node in self._topology.nodes if node.name in self._before or not has_run_before)
        await self.wait(*(node for node in nodes if node.name not in self._after))

    async def report(self) -> None:
        """Warn about the faults that remain on any node. Call this once every node has finished."""
        others = await self.inspect_all(node for node in self._topology.nodes if node.name not in self._after)
        for name, inspection in (self._after | others).items():
            for fault in inspection.all_faults:
                pulumi.log.warn(f"{name}: {fault}")

    async def _desired_config(self, node: Node) -> str:
        return await self._registry.config_of(node.name)

    async def _mark_gate(self, node: Node, *, is_new: bool) -> MarkGate:
        desired = await self._desired_config(node)
        if is_new or node.name not in self._state.nodes:
            return MarkGate(self._topology, desired, is_required=bool(marks_in(desired)))
        changing = marks_in(self._state.nodes[node.name].text) ^ marks_in(desired)
        has_drift = node.name in self._state.ahead.drift and node.name in self._state.ahead.configs
        return MarkGate(self._topology, desired, changing, is_required=bool(changing) or has_drift)

    async def _inspect_unchanged_nodes(self) -> dict[str, Inspection]:
        nodes = [node for node in self._topology.nodes if node.name in self._state.nodes]
        queries = (retry_unknown(partial(self._has_new_config, node), self._wait_options) for node in nodes)
        configured, silent = [], {}
        for node, answer in zip(nodes, await asyncio.gather(*queries), strict=True):
            if isinstance(answer, Unknown):
                silent[node.name] = Inspection({}, {effect.name: answer.seen for effect in GATED})
            elif answer:
                configured.append(node)
        return await self._inspect_with_retry(configured) | silent

    async def _has_new_config(self, node: Node) -> bool | Unknown:
        """A shared drain and a move give a node its config before the state has it."""
        desired = await self._desired_config(node)
        if self._state.nodes[node.name].text == desired:
            return True
        async with NODE_PROBE.client_pool(await self._credentials()) as client_pool:
            try:
                active = await (await client_pool.client(node)).machine_configuration()
            except TalosError as error:
                return Unknown.from_error(error)
        if active.startswith(MARK):
            return True
        try:
            return is_same_except_for_rules(parse_configuration(active, lenient=True), parse_configuration(desired))
        except ConfigError:
            return False


def _objections(before: Inspection, desired: Inspection, name: str, other: Inspection) -> Iterator[str]:
    """Describe each fault of the node ``name`` that a change repeats, or may repeat because a probe has failed."""
    pending = desired.new_since(before)
    unknown = before.unknown | desired.unknown
    for effect, faults in other.faults.items():
        for fault in (fault for fault in faults if fault.blocks):
            may_be_requested = effect in desired.unknown or any(map(fault.is_like, desired.faults.get(effect, ())))
            if any(map(fault.is_like, pending)):
                yield f"the change fails on {name}: {fault}"
            elif effect in unknown and may_be_requested:
                yield (
                    f"its {effect} cannot be checked ({unknown[effect]}), and the change may be what fails on {name}:"
                    f" {fault}; try again, or fix or waive that fault"
                )
