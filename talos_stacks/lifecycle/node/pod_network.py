"""Wait until the pod network works between new nodes and the others.

A Node is ready as soon as it has a CNI config, and a pod is ready if its own kubelet reaches it. Neither shows that the
CNI can create a pod, or that traffic passes between nodes. So each API server connects to a probe pod on each new node,
and to one on a node that was there before. A network policy can forbid all of these connections. A failure therefore
counts only if some connection between two nodes succeeds.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes, probe_pods
from talos_stacks.clients.kubernetes.events import last_warning
from talos_stacks.clients.kubernetes.pods import Pod
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.pool import ClientPool, has_talos
from talos_stacks.health.polling import WaitOptions, assume, label, retry_unknown, warn
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.health.unmet import Unknown, Unmet
from talos_stacks.health.workload.baseline import gather_few
from talos_stacks.lifecycle.node.kubernetes_node import client_if_ready, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.masking import masked_line

_WAITING_FOR = "the pod network"
_MAX_MESSAGE = 300  # characters
_PORTS_HINT = (
    "see the CNI's pods on both nodes, and check that network.cniPorts and the firewalls or security groups of the old"
    " machines admit the CNI's traffic"
)


@dataclass(frozen=True)
class _Connection:
    """An attempt of an API server to reach the probe pod on a Node. ``failure`` is empty if it has succeeded."""

    server: NodeRef
    node: Node
    failure: str

    @property
    def crosses_nodes(self) -> bool:
        """Whether it shows traffic between two nodes."""
        return not self.failure and not self.node.is_at(self.server.address, self.server.name)


async def wait_for_pod_network(
    joined: Sequence[NodeRef],
    control_planes: Sequence[NodeRef],
    client_pool: ClientPool,
    wait_options: WaitOptions,
    consequence: str,
) -> None:
    """Wait for the pod network of nodes whose Nodes are ready. Raises NotReady, whose hint ends with ``consequence``.

    If the cluster does not allow the check, warn.
    """
    probe = _Probe(joined, control_planes, client_pool, consequence)
    subject = joined[-1]
    unchecked = f"{label(subject)}: cannot check the pod network"

    async def check(api: Client) -> Unmet | None:
        answer = await retry_unknown(partial(probe.check, api), wait_options)
        return assume(answer, None, wait_options.report, unchecked)

    try:
        await poll_api(client_pool, control_planes, subject, wait_options, check)
    except KubernetesError as error:  # such as an admission policy, or an etcd alarm
        assume(Unknown.from_error(error), None, wait_options.report, unchecked)
    finally:
        try:
            await poll_api(client_pool, control_planes, subject, QUICK_PROBE, probe_pods.delete_all)
        except (NotReady, KubernetesError) as error:
            warn(wait_options.report, f"{label(subject)}: cannot delete the probe pods in kube-system: {error}")


class _Probe:
    """The probe pods of one wait. Methods raise KubernetesError."""

    def __init__(
        self, joined: Sequence[NodeRef], control_planes: Sequence[NodeRef], client_pool: ClientPool, consequence: str
    ) -> None:
        self._joined = joined
        self._control_planes = control_planes
        self._client_pool = client_pool
        self._consequence = consequence
        self._has_begun = False

    async def check(self, api: Client) -> Unmet | None:
        """Return an Unknown if the result proves nothing."""
        listed = list(await nodes.nodes(api))
        new = list(nodes.match({each.name: each.address for each in self._joined}, listed).values())
        probed = [*new, *_choose_reference([node for node in listed if node not in new])]
        pods = await self._place_pods(api, probed)
        for node in new:
            if not probe_pods.address_of(pod := pods[node.name]) and not _rejection(pod):
                reason = masked_line(await last_warning(api, pod), _MAX_MESSAGE)
                seen = f"a pod on {node.name} gets no address" + (f" ({reason})" if reason else "")
                return self._unmet(seen, "see the CNI's pod on that node")
        connections = await self._connect([node for node in probed if probe_pods.address_of(pods[node.name])], pods)
        if fault := _find_fault(connections, new):
            return self._unmet(f"{fault.server.name} cannot reach a pod on {fault.node.name}: {fault.failure}")
        for name, pod in pods.items():
            if not probe_pods.address_of(pod):
                return Unknown(f"the probe pod on {name} has no address: {_rejection(pod) or 'it is pending'}", "")
        if not any(each.crosses_nodes for each in connections):
            reason = next((f" ({each.failure})" for each in connections if each.failure), "")
            return Unknown(f"no API server reaches a pod on another node{reason}", "")
        return None

    async def _place_pods(self, api: Client, probed: Sequence[Node]) -> dict[str, Pod]:
        """A pod of an interrupted run may have been rejected, or may be from before the fault, so it is replaced."""
        if not self._has_begun:
            await probe_pods.delete_all(api)
            self._has_begun = True
        pods = await probe_pods.by_node(api)
        return {node.name: pods.get(node.name) or await probe_pods.create(api, node.name) for node in probed}

    async def _connect(self, targets: Sequence[Node], pods: Mapping[str, Pod]) -> list[_Connection]:
        """Skip the API servers that are down. Other gates deal with those."""

        async def attempt(server: NodeRef, api: Client, node: Node) -> _Connection:
            return _Connection(server, node, await probe_pods.connect(api, pods[node.name]))

        clients = await asyncio.gather(*(client_if_ready(self._client_pool, each) for each in self._control_planes))
        servers = zip(self._control_planes, clients, strict=True)
        ready = [(server, api) for server, api in servers if isinstance(api, Client)]
        return await gather_few(attempt(server, api, node) for server, api in ready for node in targets)

    def _unmet(self, seen: str, hint: str = _PORTS_HINT) -> Unmet:
        return Unmet(seen, f"{hint}; {self._consequence}", _WAITING_FOR)


def _find_fault(connections: Sequence[_Connection], new: Sequence[Node]) -> _Connection | None:
    """Return a failed connection, unless a network policy or a fault that an old node has anyway can explain it."""
    reached = [each.node for each in connections if each.crosses_nodes]
    failed = [each for each in connections if each.failure]
    cut_off = [each.server for each in failed if not has_talos(each.server) and each.node.is_foreign]
    faults = [each for each in failed if each.node in (*new, *reached) and each.server not in cut_off]
    return faults[0] if faults and reached else None


def _choose_reference(others: Sequence[Node]) -> list[Node]:
    """Return one working Node if there is any, preferably a kubeadm worker."""
    working = [node for node in others if node.ready and node.labels.get("kubernetes.io/os") != "windows"]
    return sorted(working, key=lambda node: (not node.is_foreign, node.is_control_plane, node.name))[:1]


def _rejection(pod: Pod) -> str:
    """Return why the kubelet has not admitted a pod, such as OutOfpods, or "" if it has."""
    status = pod.get("status") or {}
    return str(status.get("reason", "it has failed")) if status.get("phase") == "Failed" else ""
