"""The last check of an update: name each node that is not known to run its config."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence

from talos_stacks.clients.kubernetes import Node as KubernetesNode
from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.findings import join_names
from talos_stacks.health.conditions import BOOTED, WORKER, control_plane
from talos_stacks.health.polling import WaitOptions, label, wait
from talos_stacks.health.probes import NODE_PROBE
from talos_stacks.health.try_mode import is_on_trial
from talos_stacks.health.unmet import Unknown
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.own_work import has_unfinished_step
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.dead_nodes import describe_choices
from talos_stacks.lifecycle.talos_upgrade.interrupted import nodes_by_address
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.topology import Node, Topology

_CONCURRENCY = 50


def describe_skipped_cordon_check(unchecked: Collection[str] = ()) -> str:
    """Return what stays unknown without Kubernetes. An unfinished update meant to change the nodes in ``unchecked``."""
    problem = "no node was checked for a cordon, because Kubernetes is unreachable"
    if unchecked:
        problem += f", and {join_names(sorted(unchecked))} may still have changes of the update that did not finish"
    return f"{problem}; run `up` again when Kubernetes is reachable"


class OutcomeCheck:
    """Runs once every node has taken its steps. The caller must hold the stack's lock."""

    def __init__(self, topology: Topology, credentials: Credentials, wait_options: WaitOptions) -> None:
        self._topology = topology
        self._nodes = [node for node in topology.nodes if not node.hold]
        self._control_planes = [NodeRef.of(node) for node in topology.controlplanes]
        self._credentials = credentials
        self._wait_options = wait_options
        self._slots = asyncio.Semaphore(_CONCURRENCY)

    async def wait_for_members(self, names: Collection[str]) -> None:
        """Wait until nodes whose removal was given up are healthy members. Raises OperationError."""
        nodes = [node for node in self._nodes if node.name in names]
        checks = [(node, control_plane() if node.is_controlplane else WORKER) for node in nodes]
        try:
            await wait(checks, self._credentials, wait_options=self._wait_options)
        except NotReady as error:
            raise OperationError(
                f"{error}\nan earlier update began to remove {join_names(sorted(names))}; `talos-stacks up`"
                " lets a node that has left join again, and `retire: true` finishes the removal"
            ) from None

    async def run(self, unchecked: Collection[str], uncordon: Callable[[], Awaitable[object]]) -> list[str]:
        """Return why nodes are not verified. Raises OperationError if our own unfinished work is the cause.

        ``unchecked`` names the nodes that an unfinished update meant to change, and that could not be checked since.
        ``uncordon`` removes the cordons of earlier runs.
        """
        answers = await self._query(self._nodes)
        silent = [node for node in self._nodes if isinstance(answers[node.name], TalosError)]
        if taken_down := await self._find_taken_down(silent, unchecked):
            await self._wait_for_return(taken_down)
            answers |= await self._query(taken_down)
        await uncordon()
        kubernetes_nodes = await nodes_by_address(self._control_planes, self._credentials)
        if not isinstance(kubernetes_nodes, Unknown):
            self._require_uncordoned(kubernetes_nodes)
        problems = [f"{node.name} is held" for node in self._topology.held]
        for node in self._nodes:
            if problem := self._describe(node, answers[node.name]):
                problems.append(problem)
        if isinstance(kubernetes_nodes, Unknown):
            problems.append(describe_skipped_cordon_check(unchecked))
        return problems

    async def _query(self, nodes: Sequence[Node]) -> dict[str, Mapping[str, str] | TalosError]:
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

    async def _find_taken_down(self, silent: Sequence[Node], unchecked: Collection[str]) -> list[Node]:
        if not silent:
            return []
        kubernetes_nodes = await nodes_by_address(self._control_planes, self._credentials)
        if isinstance(kubernetes_nodes, Unknown):  # Then only the state can tell.
            return [node for node in silent if node.name in unchecked]
        return [node for node in silent if has_unfinished_step(kubernetes_nodes, [str(node.address)])]

    def _require_uncordoned(self, kubernetes_nodes: Mapping[str, KubernetesNode]) -> None:
        errors = []
        for node in self._nodes:
            found = kubernetes_nodes.get(str(node.address))
            if found and found.unschedulable and CORDON in found.annotations:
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
