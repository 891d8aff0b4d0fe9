"""Test the pod network: each API server connects to a probe pod on some nodes, and to one on another node.

A Node is ready as soon as it has a CNI config, and a pod is ready if its own kubelet reaches it. Neither shows that the
CNI can create a pod, or that traffic passes between nodes.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes, probe_pods
from talos_stacks.clients.kubernetes.pods import Pod
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.polling import Report, label, warn
from talos_stacks.lifecycle.health.probes import QUICK_PROBE
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.health.workload.baseline import gather_few
from talos_stacks.lifecycle.node.kubernetes_node import client_if_ready, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef


@dataclass(frozen=True)
class Connection:
    """An attempt of an API server to reach the probe pod on a Node. ``failure`` is empty if it has succeeded."""

    server: NodeRef
    node: Node
    failure: str = field(compare=False)

    @property
    def crosses_nodes(self) -> bool:
        """Whether it shows traffic between two nodes."""
        return not self.failure and not self.node.is_at(self.server.address, self.server.name)

    def involves(self, node: Node) -> bool:
        """Return whether a Node is one of its two ends."""
        return node == self.node or node.is_at(self.server.address, self.server.name)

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
            await probe_pods.delete_all(api)
            self._has_begun = True
        found = await probe_pods.by_node(api)
        self.pods = [(node, found.get(node.name) or await probe_pods.create(api, node.name)) for node in probed]

    async def connect(self) -> list[Connection]:
        """Connect to the pods that have an address. Skip the API servers that are down."""

        async def attempt(server: NodeRef, api: Client, node: Node, pod: Pod) -> Connection:
            return Connection(server, node, await probe_pods.connect(api, pod))

        clients = await asyncio.gather(*(client_if_ready(self._client_pool, each) for each in self._control_planes))
        servers = zip(self._control_planes, clients, strict=True)
        ready = [(server, api) for server, api in servers if isinstance(api, Client)]
        targets = [(node, pod) for node, pod in self.pods if probe_pods.address_of(pod)]
        return await gather_few(attempt(*server, *target) for server in ready for target in targets)

    def explain(self, connections: Sequence[Connection]) -> Unknown:
        """Say why these connections prove nothing: a pod has no address, or none of them crosses nodes."""
        for node, pod in self.pods:
            if not probe_pods.address_of(pod):
                reason = probe_pods.rejection(pod) or "it is pending"
                return Unknown(f"the probe pod on {node.name} has no address: {reason}", "")
        reason = next((f" ({each.failure})" for each in connections if each.failure), "")
        return Unknown(f"no API server reaches a pod on another node{reason}", "")

    async def delete(self, report: Report) -> None:
        """Delete the pods, or warn."""
        subject = self._machines[-1]
        try:
            if self._has_begun:
                await poll_api(self._client_pool, self._control_planes, subject, QUICK_PROBE, probe_pods.delete_all)
        except (NotReady, KubernetesError) as error:
            warn(report, f"{label(subject)}: cannot delete the probe pods in kube-system: {error}")


def _choose_reference(others: Sequence[Node]) -> list[Node]:
    """Return one working Node if there is any, preferably a kubeadm worker."""
    working = [node for node in others if node.ready and node.labels.get("kubernetes.io/os") != "windows"]
    return sorted(working, key=lambda node: (not node.is_foreign, node.is_control_plane, node.name))[:1]
