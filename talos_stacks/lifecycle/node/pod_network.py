"""The gates for the pod network: of a new cluster, of nodes that have joined, and of a node whose firewall changes.

A Node is ready as soon as it has a CNI config, and a pod is ready if its own kubelet reaches it. Neither shows that the
CNI can create a pod, or that traffic passes between nodes.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import override

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes, pods
from talos_stacks.clients.kubernetes.objects import last_warning
from talos_stacks.clients.kubernetes.pods import Pod
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.pool import ClientPool, has_talos
from talos_stacks.core.secrets.masking import masked_line
from talos_stacks.lifecycle.health.polling import (
    QUICK_PROBE,
    Report,
    WaitOptions,
    assume,
    label,
    poll_until,
    retry_unknown,
    warn,
)
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node.kubernetes_node import client_if_ready, poll_api, ready_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.baseline import gather_few
from talos_stacks.lifecycle.workload.spec import SKIP
from talos_stacks.machineconfig.ingress import FLANNEL_PORT


@dataclass(frozen=True)
class Connection:
    """An attempt of an API server to reach the probe pod on a Node. ``failure`` is empty if it has succeeded."""

    server: NodeRef
    node: Node
    failure: str = field(compare=False)

    @property
    def crosses_nodes(self) -> bool:
        return not self.failure and not self.node.is_at(self.server.address, self.server.name)

    def involves(self, node: Node) -> bool:
        return node == self.node or node.is_at(self.server.address, self.server.name)

    @override
    def __str__(self) -> str:
        return f"{self.server.name} cannot reach a pod on {self.node.name}: {self.failure}"


class PodProbe:
    """The probe pods of one check. Only one may exist at a time. Methods raise KubernetesError.

    Attributes:
        nodes: All Nodes, once `place` has read them.
        subjects: The Nodes to test.
        pods: The pods on those Nodes and on one other, each with its Node.
    """

    def __init__(self, machines: Sequence[NodeRef], control_planes: Sequence[NodeRef], client_pool: ClientPool) -> None:
        self._machines = machines
        self._control_planes = control_planes
        self._client_pool = client_pool
        self._has_begun = False
        self.nodes: list[Node] = []
        self.subjects: list[Node] = []
        self.pods: list[tuple[Node, Pod]] = []

    async def place(self, api: Client) -> None:
        """Create the missing pods, and read the others again. Those of an interrupted run prove nothing."""
        listed = self.nodes = list(await nodes.nodes(api))
        self.subjects = list(nodes.match({each.name: each.address for each in self._machines}, listed).values())
        probed = [*self.subjects, *_choose_reference([node for node in listed if node not in self.subjects])]
        if not self._has_begun:
            await pods.delete_probes(api)
            self._has_begun = True
        found = await pods.probes_by_node(api)
        self.pods = [(node, found.get(node.name) or await pods.create_probe(api, node.name)) for node in probed]

    async def connect(self) -> list[Connection]:
        """Connect to the pods that have an address. Skip the API servers that are down."""

        async def attempt(server: NodeRef, api: Client, node: Node, pod: Pod) -> Connection:
            return Connection(server, node, await pods.connect_to_probe(api, pod))

        clients = await asyncio.gather(*(client_if_ready(self._client_pool, each) for each in self._control_planes))
        servers = zip(self._control_planes, clients, strict=True)
        ready = [(server, api) for server, api in servers if isinstance(api, Client)]
        targets = [(node, pod) for node, pod in self.pods if pods.address_of(pod)]
        return await gather_few(attempt(*server, *target) for server in ready for target in targets)

    def explain(self, connections: Sequence[Connection]) -> Unknown:
        """Say why these connections prove nothing: a pod has no address, or none of them crosses nodes."""
        for node, pod in self.pods:
            if not pods.address_of(pod):
                reason = pods.rejection(pod) or "it is pending"
                return Unknown(f"the probe pod on {node.name} has no address: {reason}", "")
        reason = next((f" ({each.failure})" for each in connections if each.failure), "")
        return Unknown(f"no API server reaches a pod on another node{reason}", "")

    async def delete(self, report: Report) -> None:
        subject = self._machines[-1]
        try:
            if self._has_begun:
                await poll_api(self._client_pool, self._control_planes, subject, QUICK_PROBE, pods.delete_probes)
        except (NotReady, KubernetesError) as error:
            warn(report, f"{label(subject)}: cannot delete the probe pods in kube-system: {error}")


def _choose_reference(others: Sequence[Node]) -> list[Node]:
    """Return one working Node if there is any, preferably a kubeadm worker."""
    working = [node for node in others if node.ready and node.labels.get("kubernetes.io/os") != "windows"]
    return sorted(working, key=lambda node: (not node.is_foreign, node.is_control_plane, node.name))[:1]


_WAITING_FOR = "the pod network"
_UNCHECKED = "cannot check the pod network"
_MAX_MESSAGE = 200  # characters
_PORTS_HINT = (
    "see the CNI's pods on both nodes, and check that network.cniPorts and the firewalls or security groups of the old"
    " machines admit the CNI's traffic"
)
_TUNNEL_HINT = (
    f"check that every firewall between the nodes admits UDP port {FLANNEL_PORT}, and that Flannel's log names a link"
    " in the node network"
)


async def wait_for_pod_network(
    joined: Sequence[NodeRef],
    control_planes: Sequence[NodeRef],
    client_pool: ClientPool,
    wait_options: WaitOptions,
    consequence: str,
    *,
    is_new_cluster: bool = False,
) -> None:
    """Wait for the pod network of nodes whose Nodes are ready. Raises NotReady, whose hint ends with ``consequence``.

    If the cluster does not allow the check, warn.
    """
    probe, subject = PodProbe(joined, control_planes, client_pool), joined[-1]
    judge = _check_new_cluster if is_new_cluster else _check_joined
    unchecked = f"{label(subject)}: {_UNCHECKED}"

    async def check(api: Client) -> Unmet | None:
        answer = await retry_unknown(partial(judge, probe, api), wait_options)
        unmet = assume(answer, None, wait_options.report, unchecked)
        return unmet and Unmet(unmet.seen, f"{unmet.hint}; {consequence}", _WAITING_FOR)

    try:
        await poll_api(client_pool, control_planes, subject, wait_options, check, _describe_error)
    except KubernetesError as error:  # such as an admission policy, or an etcd alarm
        assume(Unknown.from_error(error), None, wait_options.report, unchecked)
    finally:
        await probe.delete(wait_options.report)


class PodNetworkWatch:
    """Requires the connections between a node and the others that worked before its change."""

    def __init__(
        self, machine: NodeRef, control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
    ) -> None:
        self._machine, self._control_planes = machine, control_planes
        self._client_pool, self._wait_options = client_pool, wait_options
        self._probe = PodProbe([machine], control_planes, client_pool)
        self._noted: list[Connection] = []

    @property
    def can_tell(self) -> bool:
        """Whether `note` has found a connection that works."""
        return bool(self._noted)

    async def note(self) -> None:
        """Note the connections, or warn. A node that is alone or not ready has none.

        This does not wait for Kubernetes, because the change may be its repair.
        """
        try:
            answer = await retry_unknown(self._find_connections, self._wait_options)
        except (NotReady, KubernetesError) as error:
            answer = Unknown.from_error(error)
        self._noted = assume(answer, [], self._wait_options.report, f"{label(self._machine)}: {_UNCHECKED}")

    async def wait(self, seconds: float) -> None:
        """Wait until the noted connections work. Raises NotReady."""
        if self._noted:
            await poll_until(self._machine, self._check, replace(self._wait_options, timeout=seconds))

    async def aclose(self) -> None:
        await self._probe.delete(self._wait_options.report)

    async def _find_connections(self) -> list[Connection] | Unknown:
        api = await ready_api(self._client_pool, self._control_planes, self._machine, QUICK_PROBE)
        try:
            ready = [node for node in await nodes.nodes(api) if node.ready]
            node = nodes.match({self._machine.name: self._machine.address}, ready).get(self._machine.name)
            if node is None or len(ready) == 1:
                return []
            await self._probe.place(api)
            connections = await self._probe.connect()
        except KubernetesError as error:
            if not error.is_transient:
                raise
            return Unknown.from_error(error)
        own = [each for each in connections if any(map(each.involves, self._probe.subjects))]
        return [each for each in own if each.crosses_nodes] or self._probe.explain(own)

    async def _check(self) -> Unmet | None:
        """Another control plane may go down meanwhile, so one working connection is enough if no other fails."""
        try:
            repeated = [each for each in await self._probe.connect() if each in self._noted]
        except KubernetesError as error:
            return Unknown.from_error(error, _WAITING_FOR)
        if failed := next((each for each in repeated if each.failure), None):
            return Unmet(f"{failed}; network.cniPorts has to list the ports of the CNI", "", _WAITING_FOR)
        return None if repeated else Unknown("no API server answers", "", _WAITING_FOR)


async def _place_pods(probe: PodProbe, api: Client) -> Unmet | None:
    await probe.place(api)
    for node, pod in probe.pods:
        if node in probe.subjects and not pods.address_of(pod) and not pods.rejection(pod):
            reason = masked_line(await last_warning(api, pod), _MAX_MESSAGE)
            seen = f"a pod on {node.name} gets no address" + (f" ({reason})" if reason else "")
            return Unmet(seen, "see the CNI's pod on that node")
    return None


async def _check_new_cluster(probe: PodProbe, api: Client) -> Unmet | None:
    """An API server that reaches the pod on its own node must reach all. Return an Unknown if none reaches any."""
    if unmet := await _place_pods(probe, api):
        return unmet
    connections = await probe.connect()
    able = {each.server for each in connections if not each.failure}
    if fault := next((each for each in connections if each.failure and each.server in able), None):
        return Unmet(str(fault), _TUNNEL_HINT)
    return None if any(each.crosses_nodes for each in connections) else probe.explain(connections)


async def _check_joined(probe: PodProbe, api: Client) -> Unmet | None:
    """Return an Unknown if the result proves nothing."""
    if unmet := await _place_pods(probe, api):
        return unmet
    connections = await probe.connect()
    if not any(each.crosses_nodes for each in connections):  # A network policy may forbid all of them.
        return probe.explain(connections)
    failed = [each for each in connections if each.failure]
    if fault := next((each for each in failed if not _may_be_old_fault(each, probe, connections)), None):
        return Unmet(str(fault), _PORTS_HINT)
    if failed:
        return Unknown(f"{failed[0]}, which may be a fault of the older node alone", "")
    return None if all(pods.address_of(pod) for _, pod in probe.pods) else probe.explain(connections)


def _may_be_old_fault(failed: Connection, probe: PodProbe, connections: Sequence[Connection]) -> bool:
    """Return whether an older node can explain a failed connection. Its removal would then be the repair."""
    reached = [each.node for each in connections if each.crosses_nodes]
    foreign = [node for node in probe.nodes if node.is_foreign]
    is_last_machine = len(foreign) == 1 and failed.involves(foreign[0])
    is_unreachable = failed.node not in (*probe.subjects, *reached)
    has_cut_off_server = not has_talos(failed.server) and any(
        each.failure and each.server == failed.server and each.node.is_foreign and each.node in reached
        for each in connections
    )
    return is_last_machine or is_unreachable or has_cut_off_server


def _describe_error(error: KubernetesError) -> str:
    return f"the test of the pod network with pods in kube-system fails, which {SKIP}=1 skips: {error}"
