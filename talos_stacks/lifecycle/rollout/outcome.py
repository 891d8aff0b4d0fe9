"""The last check of an update: fail for its unfinished work, and name each node that is not known to run its config."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.findings import join_names
from talos_stacks.health.conditions import BOOTED, healthy_node
from talos_stacks.health.polling import WaitOptions, label, wait
from talos_stacks.health.probes import NODE_PROBE
from talos_stacks.health.try_mode import is_on_trial
from talos_stacks.health.unmet import Unknown
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.open_records import OpenRecords, Work, has_unfinished_step, read_open_records
from talos_stacks.lifecycle.rollout.dead_nodes import describe_choices
from talos_stacks.lifecycle.rollout.repeated_gates import RepeatedGates
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.topology import Node, Topology

_CONCURRENCY = 50
_Answers = dict[str, Mapping[str, str] | TalosError]


@dataclass(frozen=True)
class NodesInState:
    """What the state says about nodes beyond their records, by name."""

    changed: Collection[str] = ()
    """The nodes that have the config of an update that did not finish, and may have failed their gates."""
    joined: Collection[str] = ()
    """Those of ``changed`` for which that config was the first."""
    leaving: Collection[str] = ()
    """The nodes that Pulumi removes after this check."""


class OutcomeCheck:
    """Runs once every node has taken its steps. The caller must hold the stack's lock."""

    def __init__(self, topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
        self._topology = topology
        self._nodes = [node for node in topology.nodes if not node.hold]
        self._credentials = credentials
        self._wait_options = wait_options
        self._gates = RepeatedGates(topology, credentials, wait_options)
        self._slots = asyncio.Semaphore(_CONCURRENCY)

    async def wait_for_members(self, names: Collection[str]) -> None:
        """Wait until nodes whose removal was given up are healthy members. Raises OperationError."""
        nodes = [node for node in self._nodes if node.name in names]
        checks = [(node, healthy_node(is_control_plane=node.is_controlplane)) for node in nodes]
        try:
            await wait(checks, self._credentials, wait_options=self._wait_options)
        except NotReady as error:
            raise OperationError(
                f"{error}\nan earlier update began to remove {join_names(sorted(names))}; `talos-stacks up`"
                " lets a node that has left join again, and `retire: true` finishes the removal"
            ) from None

    async def run(
        self,
        unchecked: Collection[str],
        uncordon: Callable[[], Awaitable[object]],
        known: NodesInState = NodesInState(),
    ) -> list[str]:
        """Return why nodes are not verified. Raises OperationError if our own unfinished work is the cause.

        ``unchecked`` names the nodes that an unfinished update meant to change, and that could not be checked since.
        ``uncordon`` removes the cordons of earlier runs.
        """
        answers = await self._query(self._nodes)
        if taken_down := await self._find_taken_down(_silent(self._nodes, answers), unchecked, known.joined):
            await self._wait_for_return(taken_down)
            answers |= await self._query(taken_down)
        await uncordon()
        records = await self._read_records()
        if not isinstance(records, Unknown):
            self._require_uncordoned(records)
        problems = await self._repeat_gates(answers, known, records)
        problems += [f"{node.name} is held" for node in self._topology.held]
        for node in self._nodes:
            if problem := self._describe(node, answers[node.name]):
                problems.append(problem)
        return problems

    async def repeat_gates(self, known: NodesInState) -> None:
        """Do only that part of `run`, for an update that stores no beginning. Raises OperationError."""
        records = await self._read_records()
        if not isinstance(records, Unknown) and (names := records.names_with(Work.HEALTH_GATE, Work.SOAK)):
            answers = await self._query([node for node in self._nodes if node.name in names])
            await self._repeat_gates(answers, known, records)

    async def clear_passing(self) -> None:
        """Remove the records of the nodes that pass their gates now. An update of some resources waits for no other."""
        records = await self._read_records()
        if not isinstance(records, Unknown):
            await self._gates.check_briefly(self._nodes, (), records)

    async def describe_open_records(self, unchecked: Collection[str]) -> list[str]:
        """Describe the work that is still unfinished, with its way out, or else what stays unknown."""
        records = await self._read_records()
        if not isinstance(records, Unknown):
            return [str(record) for record in records.due_in(self._topology)]
        problem = "no node was checked for a cordon or other unfinished work, because Kubernetes is unreachable"
        if unchecked:
            problem += f", and {join_names(sorted(unchecked))} may still have changes of the update that did not finish"
        return [f"{problem}; run `up` again when Kubernetes is reachable"]

    async def _repeat_gates(self, answers: _Answers, known: NodesInState, records: OpenRecords | Unknown) -> list[str]:
        """Wait for the nodes that respond. During a repair, only return what fails.

        It is a repair if only dead nodes retire, which takes nothing down, or if etcd has an alarm.
        """
        records = OpenRecords.of((), ()) if isinstance(records, Unknown) else records
        if not (known.changed or records.names_with(Work.HEALTH_GATE, Work.SOAK)):
            return []
        queried = [node for node in self._nodes if node.name in answers]
        responding = [node for node in queried if not isinstance(answers[node.name], TalosError)]
        retiring = [node for node in self._topology.retiring if node.name in known.leaving]
        are_dead = retiring and _silent(retiring, await self._query(retiring)) == retiring
        if are_dead or await self._gates.has_etcd_alarm():
            return await self._gates.check_briefly(responding, known.changed, records)
        await self._gates.require(responding, known.changed, records)
        return []

    async def _read_records(self) -> OpenRecords | Unknown:
        return await read_open_records(self._topology.nodes, self._topology.members, self._credentials)

    async def _query(self, nodes: Sequence[Node]) -> _Answers:
        """Return each node's configs by ID."""

        async def query(node: Node) -> Mapping[str, str] | TalosError:
            async with self._slots:
                try:
                    return await (await client_pool.client(node)).machine_configurations()
                except TalosError as error:
                    return error

        async with NODE_PROBE.client_pool(self._credentials) as client_pool:
            answers = await asyncio.gather(*map(query, nodes))
        return {node.name: answer for node, answer in zip(nodes, answers, strict=True)}

    async def _wait_for_return(self, nodes: Sequence[Node]) -> None:
        try:
            await wait([(node, [BOOTED]) for node in nodes], self._credentials, wait_options=self._wait_options)
        except NotReady as error:
            raise OperationError(
                f"{error}\n{nodes[0].name} has not returned from a step that an earlier run began. If its VM is off,"
                f" `talos-stacks up` starts it; otherwise {describe_choices(nodes[0].name)}"
            ) from None

    async def _find_taken_down(
        self, silent: Sequence[Node], unchecked: Collection[str], joined: Collection[str]
    ) -> list[Node]:
        if not silent:
            return []
        records = await self._read_records()
        if isinstance(records, Unknown):  # Then only the state can tell.
            names = set(unchecked)
        else:
            names = {name for name, node in records.nodes.items() if has_unfinished_step(node)}
        return [node for node in silent if node.name in names or node.name in joined]

    def _require_uncordoned(self, records: OpenRecords) -> None:
        errors = []
        for node in self._nodes:
            if node.name in records.names_with(Work.DRAIN) and records.nodes[node.name].unschedulable:
                errors.append(f"{label(node)}: is still cordoned since an earlier run; {describe_choices(node.name)}")
        if errors:
            raise OperationError("\n".join(errors))

    def _describe(self, node: Node, answer: Mapping[str, str] | TalosError) -> str:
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


def _silent(nodes: Sequence[Node], answers: _Answers) -> list[Node]:
    return [node for node in nodes if isinstance(answers[node.name], TalosError)]
