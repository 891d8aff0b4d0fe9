"""Repeat the gates that nodes have not passed since their last change.

Pulumi records a change even if the gate after it fails. The same update then has no step left for that node, and only
these gates keep it from succeeding.
"""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.health import etcd_alarms
from talos_stacks.health.conditions import READY, healthy_node
from talos_stacks.health.polling import WaitOptions, label, wait
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.open_records import OpenRecords, Work, describe_removal
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.lifecycle.rollout.effects import EffectCheck
from talos_stacks.lifecycle.rollout.soak import Soak
from talos_stacks.topology import Node, Topology

_NOT_PASSED = "has not passed its health gate since an earlier run changed it"


class RepeatedGates:
    """The gates at the end of an update. They come after its steps, which may be the repair."""

    def __init__(self, topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
        self._topology = topology
        self._control_planes = topology.members
        self._credentials = credentials
        self._wait_options = wait_options

    async def require(self, nodes: Sequence[Node], changed: Collection[str], records: OpenRecords) -> None:
        """Wait until those of the nodes pass that have a record, or are in ``changed``. Raises OperationError.

        ``changed`` names the nodes that got a config in an update that did not finish. Their Nodes may have no record,
        because they had not joined or did not work before it, or because Kubernetes is down.
        """
        unverified = [node for node in nodes if node.name in records.names_with(Work.HEALTH_GATE)]
        suspects = [node for node in nodes if node in unverified or node.name in changed]
        soaking = [node for node in nodes if node.name in records.names_with(Work.SOAK)]
        try:
            await self._wait_until_healthy(suspects, self._wait_options)
            await self._verify(unverified, records, self._wait_options)
            soak = Soak.of(self._topology, self._control_planes, self._get_credentials, self._wait_options)
            if soak:
                for node in soaking:
                    await soak.watch(node)
        except NotReady as error:
            failed = next((node for node in suspects if label(node) == error.node), None)
            if failed is None:
                raise OperationError(str(error)) from None
            can_hold = not failed.is_controlplane or len(self._control_planes) > 1
            raise OperationError(f"{error}\n{_describe_ways_out(failed, records, can_hold=can_hold)}") from None
        except KubernetesError as error:
            raise OperationError(f"cannot repeat the health checks of an earlier change: {error}") from None

    async def check_briefly(self, nodes: Sequence[Node], changed: Collection[str], records: OpenRecords) -> list[str]:
        """Give the same nodes only seconds, in an update that must not wait for them.

        A node that passes loses its record. The result describes those that fail, and have no record to say so.
        """
        briefly = replace(QUICK_PROBE, timeout=min(QUICK_PROBE.timeout, self._wait_options.timeout))
        unverified = records.names_with(Work.HEALTH_GATE)

        async def check(node: Node) -> str:
            try:
                await self._wait_until_healthy([node], briefly)
                await self._verify([node] if node.name in unverified else [], records, briefly)
            except (NotReady, KubernetesError) as error:
                return "" if node.name in unverified else f"{node.name} {_NOT_PASSED}: {error}"
            return ""

        suspects = (node for node in nodes if node.name in unverified or node.name in changed)
        return [problem for problem in await asyncio.gather(*map(check, suspects)) if problem]

    async def _wait_until_healthy(self, nodes: Sequence[Node], wait_options: WaitOptions) -> None:
        checks = [(node, healthy_node(is_control_plane=node.is_controlplane)) for node in nodes]
        await wait(checks, self._credentials, wait_options=wait_options)

    async def _verify(self, nodes: Sequence[Node], records: OpenRecords, wait_options: WaitOptions) -> None:
        """Pass the rest of the health gate. The Lease comes last, because its check removes the record."""
        if not nodes:
            return
        has_cni = self._topology.network.cni != "none" or any(node.ready for node in records.nodes.values())
        if has_cni:  # Without one, no node is ready.
            await wait([(node, [READY]) for node in nodes], self._credentials, wait_options=wait_options)
        effects = EffectCheck(self._topology, self._control_planes, self._get_credentials, wait_options)
        for node in nodes:
            effects.record_unknown(node)
        await effects.wait(*nodes)
        async with wait_options.client_pool(self._credentials) as client_pool:
            for node in nodes:
                task = NodeTask(**task_fields(self._topology, node, self._control_planes))
                if wait_options is not self._wait_options:  # A brief check does not wait for a rebuild either.
                    task = replace(task, health_checks=replace(task.health_checks, timeout=wait_options.timeout))
                await MachineNode(task, client_pool, wait_options).wait_for_workload()
        await LeaseGate(self._control_planes, self._credentials, wait_options).wait_for_unverified(nodes)

    async def has_etcd_alarm(self) -> bool:
        """No kubelet can renew its Lease during an alarm, and this update may be a part of its repair."""
        async with QUICK_PROBE.client_pool(self._credentials) as client_pool:
            control_planes = [NodeRef.of(node) for node in self._control_planes]
            return bool(await etcd_alarms.active_alarms(client_pool, control_planes))

    async def _get_credentials(self) -> Credentials:
        return self._credentials


def _describe_ways_out(node: Node, records: OpenRecords, *, can_hold: bool) -> str:
    message = f"{node.name} {_NOT_PASSED}; fix the cause or revert that change, and run `talos-stacks up`"
    if can_hold:
        message += ". To go on without the node, set `hold: true`"
    if node.name in records.names_with(Work.HEALTH_GATE):
        removal = describe_removal(records.nodes[node.name].name, UNVERIFIED)
        message += f"; if it had this problem before the change, run {removal}"
    return message
