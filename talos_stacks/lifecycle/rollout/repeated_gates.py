"""Repeat the gates that nodes have not passed since their last change.

Pulumi records a change even if the gate after it fails. The same update then has no step left for that node, and only
these gates can remove its entry from the list of open records.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import READY, Unmet, healthy_node
from talos_stacks.lifecycle.health.polling import WaitOptions, label, not_ready, wait
from talos_stacks.lifecycle.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, poll_api
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.open_records import STEPS, OpenRecords, Work
from talos_stacks.lifecycle.node.spec import NodeTask
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.lifecycle.rollout.effects import EffectCheck
from talos_stacks.lifecycle.rollout.soak import Soak
from talos_stacks.state.begun_update import ChangedNodes
from talos_stacks.topology import Node, Topology

Uncordon = Callable[[], Awaitable[object]]


class RepeatedGates:
    """The gates at the end of a run. They come after its steps, which may be the repair."""

    def __init__(
        self, topology: Topology, credentials: Credentials, wait_options: WaitOptions, *, is_brief: bool
    ) -> None:
        """If the gates are brief, each wait lasts only seconds, and there is no soak."""
        if is_brief:
            wait_options = replace(QUICK_PROBE, timeout=min(QUICK_PROBE.timeout, wait_options.timeout))
        self._topology = topology
        self._control_planes = topology.members
        self._credentials = credentials
        self._wait_options = wait_options
        self._is_brief = is_brief

    async def run(self, records: OpenRecords, changed: ChangedNodes, uncordon: Uncordon | None) -> dict[str, str]:
        """Remove the records of the nodes that pass, and return the error of each that fails. Held nodes are left out.

        ``uncordon`` removes the cordons of earlier runs, which must stay while a drained node is down.
        """
        names = records.names_with(*STEPS) | changed.names
        active = [node for node in self._topology.nodes if not node.hold]
        checks = [(node, healthy_node(is_control_plane=node.is_controlplane)) for node in active if node.name in names]
        unhealthy = await not_ready(checks, self._credentials, wait_options=self._wait_options)
        failures = {name: str(error) for name, error in unhealthy.items()}
        if uncordon and records.names_with(Work.DRAIN).isdisjoint(failures):
            await uncordon()

        async def check(node: Node, gate: Awaitable[None]) -> None:
            try:
                await gate
            except (NotReady, KubernetesError, OperationError) as error:
                failures[node.name] = str(error)

        healthy = [node for node, _ in checks if node.name not in failures]
        await asyncio.gather(*(check(node, self._verify(node, records, changed)) for node in healthy))
        soak = Soak.of(self._topology, self._control_planes, self._get_credentials, self._wait_options)
        for node in active:
            if soak and node.name in records.names_with(Work.SOAK) and not (failures or self._is_brief):
                await check(node, soak.watch(node))
        return failures

    async def _verify(self, node: Node, records: OpenRecords, changed: ChangedNodes) -> None:
        """Pass the rest of the health gate. The Lease comes last, because its check removes the record.

        A node without that record may have had faults before its change. It needs a Node, which must be ready if new.
        """
        if node.name in records.names_with(Work.UPGRADE):  # After this failure, the next update refreshes its Release.
            raise OperationError(f"{label(node)}: this run had no step that ends its upgrade")
        wait_options = self._wait_options
        async with wait_options.client_pool(self._credentials) as client_pool:
            if records.find_absent(changed.names & {node.name}):
                await self._wait_for_node(node, client_pool)
            is_marked = node.name in records.names_with(Work.HEALTH_GATE)
            has_cni = self._topology.network.cni != "none" or any(other.ready for other in records.nodes.values())
            if has_cni and (is_marked or node.name in changed.new):  # Without a CNI, no node is ready.
                await wait([(node, [READY])], self._credentials, wait_options=wait_options)
            if not is_marked:
                return
            effects = EffectCheck(self._topology, self._control_planes, self._get_credentials, wait_options)
            effects.record_unknown(node)
            await effects.wait(node)
            task = NodeTask(**task_fields(self._topology, node, self._control_planes))
            if self._is_brief:  # It does not wait for a rebuild either.
                task = replace(task, health_checks=replace(task.health_checks, timeout=wait_options.timeout))
            await MachineNode(task, client_pool, wait_options).wait_for_workload()
        await LeaseGate(self._control_planes, self._credentials, wait_options).wait_for_unverified([node])

    async def _wait_for_node(self, machine: Addressable, client_pool: ClientPool) -> None:
        async def probe(api: Client) -> Unmet | None:
            if OpenRecords.of([machine], list(await nodes.nodes(api))).find_absent([machine.name]):
                hint = f"see `talosctl -n {machine.address} logs kubelet`"
                return Unmet("Kubernetes does not hear from its kubelet", hint, "its Node")
            return None

        await poll_api(client_pool, self._control_planes, machine, self._wait_options, probe)

    async def _get_credentials(self) -> Credentials:
        return self._credentials
