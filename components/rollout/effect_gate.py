"""The gate that waits until a node's config has taken effect. Only a fault that the change has caused stops it."""

import asyncio
import math
from collections.abc import Iterable
from dataclasses import replace
from itertools import compress

import pulumi

from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.health.conditions import Unmet
from talos_stacks.health.polling import all_of, poll_until
from talos_stacks.health.probes import NODE_PROBE, ONE_SLOW_TRY
from talos_stacks.lifecycle.inspection.effects import GATED, SECURE_BOOT, Inspection, inspect_node
from talos_stacks.lifecycle.inspection.probes import SECURE_BOOT_OFF, RunningNode
from talos_stacks.lifecycle.node.early_config import running_early_config
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.spec import Task
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.once import Once
from talos_stacks.topology import Node

from .context import RolloutContext, RolloutPart

RETRY_SECONDS = 35.0
"""How long a failure must last to be final. Talos retries a failed volume every 30 s (block/volume_manager.go)."""
_CONCURRENCY = 20
_NO_FAULTS = Inspection({}, {})
_BEFORE_REJOINING = Inspection({SECURE_BOOT.name: [SECURE_BOOT_OFF]}, {})
"""A node that was reset or replaced may have run without Secure Boot, which must not block its repair."""
_WAITING_FOR = "its config to take effect"


class EffectGate(RolloutPart):
    """Inspects a node before and after its change. A new node has no faults before."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context)
        self._slots = asyncio.Semaphore(_CONCURRENCY)
        self._before: dict[str, Inspection] = {}
        self._after: dict[str, Inspection] = {}
        self._unchanged = Once(self._inspect_unchanged_nodes)

    async def record(self, node: Node, *, is_new: bool = False) -> None:
        """Note the faults that a node has before a change."""
        self._after.pop(node.name, None)
        before = _NO_FAULTS if is_new else (await self._inspect_all([node]))[node.name]
        if is_new and node.name in self._state.nodes:
            before = _BEFORE_REJOINING
        if before.unknown:  # then the gate can only warn, so one lost call must not decide
            before = (await self._inspect_all([node]))[node.name]
        self._before[node.name] = before

    async def reject_known_failure(self, node: Node, config: str) -> None:
        """Raise RunError if the node would get a change that has failed on another node. Call `record` first.

        Pulumi records an apply as done even if its gate fails, so each repeated update would break one more node.
        """
        pending = (await self._inspect_all([node], config))[node.name].new_since(self._before[node.name])
        for name, inspection in (await self._unchanged()).items() if pending else ():
            for fault in inspection.all_faults:
                if name != node.name and fault.blocks and any(map(fault.is_like, pending)):
                    raise pulumi.RunError(f"{node.name} was not changed, because the change fails on {name}: {fault}")

    async def wait(self, *nodes: Node, timeout: float | None = None) -> None:
        """Wait until the nodes have no new fault. Raises NotReady, early if Talos has given up."""
        wait_options = replace(self._wait_options, timeout=timeout or self._wait_options.timeout)

        async def wait_for(node: Node) -> None:
            self._after[node.name] = await poll_until(node, lambda: self._probe(client_pool, node), wait_options)

        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            await all_of(map(wait_for, nodes))

    async def wait_for_new_cluster(self) -> None:
        """Wait for the nodes that were configured without a rollout slot, in this update or in an interrupted one."""
        has_run_before = self._state.kubeconfig or self._topology.secrets.import_from
        if not has_run_before:
            self._before, self._after = {}, {}
        nodes = (node for node in self._topology.nodes if node.name in self._before or not has_run_before)
        await self.wait(*(node for node in nodes if node.name not in self._after))

    async def report(self) -> None:
        """Warn about the faults that remain on any node. Call this once every node has finished."""
        others = await self._inspect_all(node for node in self._topology.nodes if node.name not in self._after)
        for name, inspection in (self._after | others).items():
            for fault in inspection.all_faults:
                pulumi.log.warn(f"{name}: {fault}")

    async def _probe(self, client_pool: ClientPool, node: Node) -> Inspection | Unmet:
        before, now = self._before.get(node.name, _NO_FAULTS), await self._inspect(client_pool, node)
        faults = now.new_since(before)
        if faults:  # a VM's devices and image change before its config, which may then stop asking for them
            desired = await self._inspect(client_pool, node, await self._registry.config_of(node.name))
            faults = [fault for fault in faults if fault in desired.all_faults or desired.unknown]
        if faults:
            seen = "; ".join(f"{fault.subject}: {fault.problem}" for fault in faults)
            hint = "; ".join(dict.fromkeys(fault.hint for fault in faults))
            is_pending = all(fault.is_pending for fault in faults)
            return Unmet(seen, hint, _WAITING_FOR, final_after=math.inf if is_pending else RETRY_SECONDS)
        for name, error in now.unknown.items():
            if name not in before.unknown:
                return Unmet(f"cannot check the {name}: {error}", "see `talos-stacks status`", _WAITING_FOR)
        return now

    async def _inspect_unchanged_nodes(self) -> dict[str, Inspection]:
        applied = self._state.nodes
        nodes = [node for node in self._topology.nodes if node.name in applied]

        async def has_new_config(node: Node) -> bool:
            if applied[node.name].text == await self._registry.config_of(node.name):
                return True
            return bool(await running_early_config(node, await self._credentials(), NODE_PROBE))

        return await self._inspect_all(compress(nodes, await asyncio.gather(*map(has_new_config, nodes))))

    async def _inspect_all(self, nodes: Iterable[Node], config: str = "") -> dict[str, Inspection]:
        async with ONE_SLOW_TRY.client_pool(await self._credentials()) as client_pool:
            inspections = {node.name: self._inspect(client_pool, node, config) for node in nodes}
            return dict(zip(inspections, await asyncio.gather(*inspections.values()), strict=True))

    async def _inspect(self, client_pool: ClientPool, node: Node, config: str = "") -> Inspection:
        """Compare a node with ``config``, or else with its active config. A staged config is not due yet."""
        task = Task(**task_fields(self._topology, node, self._control_planes))
        async with self._slots:
            client = await client_pool.client(node)
            try:
                parsed = parse_configuration(config or await client.machine_configuration(), lenient=True)
            except (TalosError, ConfigError) as error:
                reason = error.message if isinstance(error, TalosError) else "its machine config cannot be parsed"
                return Inspection({}, {effect.name: reason for effect in GATED})
            read_node = MachineNode(task, client_pool, ONE_SLOW_TRY).read
            return await inspect_node(RunningNode(self._topology, node, client, parsed, read_node), GATED)
