"""A living cluster, asked: every machine at once, etcd, and Kubernetes through its endpoint."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from talos_stacks.cli.status import gateway
from talos_stacks.cli.status.gateway import Opened
from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.kubernetes.nodes import Node as KubernetesNode
from talos_stacks.clients.talos import Code, Credentials, CredentialsError, TalosError
from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos import etcd_maintenance as upkeep
from talos_stacks.clients.talos import node_status as report
from talos_stacks.clients.talos.etcd_maintenance import Upkeep
from talos_stacks.clients.talos.node_status import Report
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.topology import Node, Topology

_LOOK = Patience(timeout=12, call_timeout=3, attempts=1)
_AT_ONCE = 100


@dataclass(frozen=True)
class Seen:
    """What was seen in one look. ``kubernetes`` is by machine; None where the endpoint does not answer: ``why``.

    ``unchecked`` is set where the endpoint was not queried, because no control plane returned a kubeconfig.
    ``foreign`` are the names of Nodes whose machines do not run Talos.
    """

    machines: Mapping[str, Report]
    etcd: Upkeep
    kubernetes: Mapping[str, KubernetesNode] | None
    why: str = ""
    foreign: frozenset[str] = frozenset()
    opened: Opened = field(default_factory=Opened)
    unchecked: "NoKubeconfig | None" = None


@dataclass(frozen=True)
class NoKubeconfig:
    """The reason that no control plane returned a kubeconfig. ``denied``: the role may not ask for one."""

    reason: str
    denied: bool = False


async def look(topology: Topology, credentials: Credentials, secrets: Mapping[str, str]) -> Seen:
    """Ask once, the cloud with the secrets of the stack. Raises CredentialsError."""
    slots = asyncio.Semaphore(_AT_ONCE)
    async with _LOOK.fleet(credentials) as fleet:

        async def one(node: Node) -> Report:
            async with slots:
                return await report.of(fleet, node)

        etcd, kubernetes, machines, opened = await asyncio.gather(
            upkeep.look(fleet, topology.members),
            _kubernetes(fleet, topology),
            asyncio.gather(*map(one, topology.nodes)),
            gateway.look(topology, secrets),
        )
    names = (node.name for node in topology.nodes)
    seen = dict(zip(names, machines, strict=True))
    if isinstance(kubernetes, NoKubeconfig):
        return Seen(seen, etcd, None, kubernetes.reason, opened=opened, unchecked=kubernetes)
    if isinstance(kubernetes, str):
        return Seen(seen, etcd, None, kubernetes, opened=opened)
    foreign = frozenset(node.name for node in kubernetes if "Talos" not in node.system)
    return Seen(seen, etcd, _by_machine(topology.nodes, kubernetes), foreign=foreign, opened=opened)


async def _kubernetes(fleet: Fleet, topology: Topology) -> list[KubernetesNode] | str | NoKubeconfig:
    """The Nodes, asked at the endpoint; or why not."""
    said = ""
    for plane in topology.controlplanes:  # any of them gives an identity
        try:
            context = await fleet.kubernetes_context(plane)
        except (TalosError, CredentialsError) as error:
            if isinstance(error, TalosError) and error.code is Code.PERMISSION_DENIED:
                return NoKubeconfig("only the role os:admin may get a kubeconfig", denied=True)
            said = str(error)
            continue
        try:
            async with Client(
                ways.url(topology.endpoint.host, topology.endpoint.port), context, timeout=_LOOK.call_timeout
            ) as client:
                return list(await nodes.nodes(client))
        except KubernetesError as error:
            return str(error)
    return NoKubeconfig(said)


def _by_machine(machines: Sequence[Node], found: Sequence[KubernetesNode]) -> dict[str, KubernetesNode]:
    """Match Nodes by address, then by name."""
    by_address = {address: node for node in found for address in node.addresses}
    by_name = {node.name: node for node in found}
    matched = {each.name: by_address.get(str(each.address)) or by_name.get(each.name) for each in machines}
    return {name: node for name, node in matched.items() if node}
