"""The end of a run: repeat the gates that nodes have not passed since their change, and fail while one is left.

Pulumi records a change even if the gate after it fails. The same update then has no step left for that node, and only
these gates can remove its entry from the list of open records.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes import Node as KubernetesNode
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import etcd_alarms
from talos_stacks.lifecycle.health.conditions import READY, healthy_node, in_maintenance
from talos_stacks.lifecycle.health.installation import reconfigure_hint
from talos_stacks.lifecycle.health.polling import NODE_PROBE, QUICK_PROBE, WaitOptions, all_of, label, not_ready, wait
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.hooks.gate import HookGate
from talos_stacks.lifecycle.manifests.run import wait_for_entries
from talos_stacks.lifecycle.node.annotations import COMMAND
from talos_stacks.lifecycle.node.config_trial import is_on_trial
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, poll_api
from talos_stacks.lifecycle.node.leftover_cordons import has_leftover
from talos_stacks.lifecycle.node.node_gates import NodeGates
from talos_stacks.lifecycle.node.observation import read_open_records
from talos_stacks.lifecycle.node.open_records import (
    GIVING_UP,
    STEPS,
    OpenRecords,
    Work,
    combine_per_node,
)
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask
from talos_stacks.lifecycle.node.task_inputs import hooks_of, task_fields
from talos_stacks.lifecycle.rollout.effects import EffectCheck, MarkGate
from talos_stacks.lifecycle.rollout.health import resolved
from talos_stacks.lifecycle.rollout.soak import Soak
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.state.update_records import NONE_CHANGED, BegunUpdate, ChangedNodes
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.role import role_labels_in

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
        soak = Soak.of(self._topology, self._control_planes, resolved(self._credentials), self._wait_options)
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
            effects = EffectCheck(self._topology, self._control_planes, resolved(self._credentials), wait_options)
            effects.record_unknown(node)
            await effects.wait(node)
            task = NodeTask(**task_fields(self._topology, node, self._control_planes))
            if self._is_brief:  # It does not wait for a rebuild either.
                task = replace(task, health_checks=replace(task.health_checks, timeout=wait_options.timeout))
            await MachineNode(task, client_pool, wait_options).wait_for_workload()
        await NodeGates(self._control_planes, self._credentials, wait_options).leases.wait_for_unverified([node])

    async def _wait_for_node(self, machine: Addressable, client_pool: ClientPool) -> None:
        async def probe(api: Client) -> Unmet | None:
            if OpenRecords.of([machine], list(await nodes.nodes(api))).find_absent([machine.name]):
                hint = f"see `talosctl -n {machine.address} logs kubelet`"
                return Unmet("Kubernetes does not hear from its kubelet", hint, "its Node")
            return None

        await poll_api(client_pool, self._control_planes, machine, self._wait_options, probe)


_CONCURRENCY = 50
_LAST_LOOK_SECONDS = 60.0
"""How long the last look waits for Kubernetes. The run may just have restarted the only API server."""
_OTHER_WAYS = f"to go on without a node, or to accept a loss, see {GIVING_UP}"


class OutcomeCheck:
    """Call `repeat_gates` once every node has taken its steps, and `require_nothing_open` as the very last thing.

    The caller must hold the stack's lock. ``failures`` has the error of each node that has failed its gates.
    """

    def __init__(
        self,
        topology: Topology,
        credentials: Credentials,
        wait_options: WaitOptions,
        changed: ChangedNodes = NONE_CHANGED,
    ) -> None:
        self._topology = topology
        self._credentials = credentials
        self._wait_options = wait_options
        self._changed = changed
        self._blank: set[str] = set()
        self._before_deletions: Mapping[str, KubernetesNode] = {}
        self._slots = asyncio.Semaphore(_CONCURRENCY)
        self.has_manifest_entries = False
        self.failures: Mapping[str, str] = {}

    async def repeat_gates(
        self, uncordon: Uncordon | None = None, leaving: Collection[str] = (), *, is_partial: bool = False
    ) -> None:
        """Raise OperationError if a node fails, so that the nodes in ``leaving`` stay.

        A run that ``is_partial`` or a repair must get its work done. It gives the nodes only seconds, and fails later.
        """
        answer = await self._read_records(QUICK_PROBE)
        records = OpenRecords.of((), ()) if isinstance(answer, Unknown) else answer  # The last look reads them again.
        self._before_deletions = records.nodes
        self.has_manifest_entries = bool(records.rollouts)
        has_entries = bool(self._changed.names) or any(record.kind != Work.HOOK for record in records.records)
        is_brief = has_entries and (is_partial or await self._is_repair(leaving))
        gates = RepeatedGates(self._topology, self._credentials, self._wait_options, is_brief=is_brief)
        has_leftovers = isinstance(answer, Unknown) or any(map(has_leftover, records.listed))
        self.failures = await gates.run(records, self._changed, uncordon if has_leftovers else None)
        if self.failures and not is_brief:
            await self.require_nothing_open()

    async def wait_for_manifests(self) -> None:
        """Wait for the workloads that have entries. Call this after the last step, which may be their repair."""
        if self.has_manifest_entries:
            await wait_for_entries(self._topology, self._credentials, self._wait_options)

    async def require_nothing_open(self, besides: str = "") -> OpenRecords:
        """Raise OperationError if the list cannot be read, or has an entry of a node not held and not ``besides``.

        Otherwise the run has succeeded, and this ends its hooks.
        """
        timeout = min(self._wait_options.timeout, _LAST_LOOK_SECONDS)
        records = await self._read_records(replace(self._wait_options, timeout=timeout))
        problems = []
        if isinstance(records, Unknown):
            problems.append(
                f"cannot check the nodes for unfinished work: {records.seen}; run `talos-stacks up` once Kubernetes"
                " is reachable"
            )
            records = OpenRecords.of((), ())
        # The changed nodes that have passed are no entries.
        changed = replace(self._changed, names=frozenset())
        steps = replace(records, records=[record for record in records.records if record.kind != Work.HOOK])
        entries = steps.due_in(self._topology, changed, self.failures)
        due = [record for record in entries if not record.is_held and record.node != besides]
        if due:
            problems += [*map(str, combine_per_node(due)), _OTHER_WAYS]
        if problems:
            raise OperationError("\n".join([*self.failures.values(), *problems]))
        hooks = hooks_of(self._topology)
        if hooks or records.names_with(Work.HOOK):
            await HookGate(self._topology.members, self._credentials, self._wait_options, hooks).end_rollout()
        return records

    async def is_settled(self, begun: BegunUpdate) -> bool:
        """Return whether the end of a run would neither act nor report. This changes nothing, and unknown is no."""
        topology = self._topology
        if topology.migration or begun.targets or begun.is_unfinished:
            return False
        effects = EffectCheck(topology, topology.members, resolved(self._credentials), self._wait_options)
        unverified, inspections, records = await asyncio.gather(
            self.describe_unverified(), effects.inspect_all(topology.nodes), self._read_records(self._wait_options)
        )
        if unverified or any(inspection.all_faults or inspection.unknown for inspection in inspections.values()):
            return False
        if isinstance(records, Unknown) or not records.is_empty:
            return False
        return not any(COMMAND in node.annotations for node in records.nodes.values())  # A run removes an expired one.

    async def restore_role_labels(self, records: OpenRecords) -> None:
        """Set the role labels that the Nodes in ``records`` have lost since `repeat_gates`. Raises NotReady.

        Pulumi runs deletions last, and a resource that has set such a label until now removes it when it is deleted.
        """

        def has_lost_label(node: Node) -> bool:
            wanted = set(role_labels_in(node.known_role.label_annotations))
            if before := self._before_deletions.get(node.name):
                wanted &= before.labels.keys()
            return node.name in records.nodes and not wanted <= records.nodes[node.name].labels.keys()

        nodes = [node for node in self._topology.nodes if not node.hold and has_lost_label(node)]
        if not nodes:
            return
        gate, control_planes = MarkGate(self._topology, is_required=True), self._topology.controlplanes
        async with self._wait_options.client_pool(self._credentials) as client_pool:
            await all_of(gate.wait(node, control_planes, client_pool, self._wait_options) for node in nodes)

    async def describe_unverified(self) -> list[str]:
        """Return why nodes are not known to run their configs. None of these reasons is work that a run has left."""
        nodes = [node for node in self._topology.nodes if not node.hold and node.name not in self.failures]
        answers = await self._query(nodes)
        problems = [f"{node.name} is held" for node in self._topology.held]
        return problems + [problem for node in nodes if (problem := self._describe(node, answers[node.name]))]

    async def _is_repair(self, leaving: Collection[str]) -> bool:
        """It is a repair if only dead nodes retire, which takes nothing down, or if etcd has an alarm.

        No kubelet can renew its Lease during an alarm, and this run may be a part of its repair.
        """
        answers = await self._query([node for node in self._topology.retiring if node.name in leaving])
        if answers and all(isinstance(answer, TalosError) for answer in answers.values()):
            return True
        async with QUICK_PROBE.client_pool(self._credentials) as client_pool:
            control_planes = [NodeRef.of(node) for node in self._topology.members]
            return bool(await etcd_alarms.active_alarms(client_pool, control_planes))

    async def _read_records(self, wait_options: WaitOptions) -> OpenRecords | Unknown:
        return await read_open_records(self._topology.nodes, self._topology.members, self._credentials, wait_options)

    async def _query(self, nodes: Sequence[Node]) -> dict[str, Mapping[str, str] | TalosError]:

        async def query(node: Node) -> Mapping[str, str] | TalosError:
            async with self._slots:
                try:
                    return await (await client_pool.client(node)).machine_configurations()
                except TalosError as error:
                    if await in_maintenance(client_pool, node):
                        self._blank.add(node.name)
                    return error

        async with NODE_PROBE.client_pool(self._credentials) as client_pool:
            answers = await asyncio.gather(*map(query, nodes))
        return {node.name: answer for node, answer in zip(nodes, answers, strict=True)}

    def _describe(self, node: Node, answer: Mapping[str, str] | TalosError) -> str:
        if node.name in self._blank:
            return f"{label(node)} is in maintenance mode; {reconfigure_hint(node.name)}"
        if isinstance(answer, TalosError):
            return f"{label(node)} is unreachable: {answer.message}"
        if is_on_trial(answer):
            return f"{node.name} runs a config in try mode, until Talos reverts it"
        active = answer.get("v1alpha1", "")
        stored = answer.get("persistent", active)
        if active == stored:
            return ""
        running, staged = normalize_configs([active, stored], str(self._topology.talos_of(node)))
        if running == staged:
            return ""
        return f"{node.name} has a staged config, and waits for `talos-stacks reboot {node.name}`"
