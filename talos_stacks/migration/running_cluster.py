"""Find the cluster that already runs with a stack's Kubernetes CA."""

import asyncio
import ssl
from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos import address_map, https
from talos_stacks.clients.talos.credentials import CertificateAuthority
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery import KeyPair
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class RunningCluster:
    """The Nodes that an API server has listed, or the ``problem`` that kept it from doing so."""

    url: str
    listed: Sequence[nodes.Node] = ()
    problem: str = ""

    @property
    def has_talos_control_plane(self) -> bool:
        return any(node.is_control_plane and node.is_reporting and not node.is_foreign for node in self.listed)

    def kubeadm_nodes(self, *, is_talos_cluster: bool) -> list[nodes.Node]:
        """Return the Nodes without Talos, except the stale ones that a restored snapshot leaves in a Talos cluster."""
        foreign = [node for node in self.listed if node.is_foreign]
        return [node for node in foreign if node.is_reporting] if is_talos_cluster else foreign


async def find_running_cluster(topology: Topology, ca: KeyPair, *, within: float) -> RunningCluster | None:
    """Query the endpoint. Return None if no server completes a TLS handshake ``within`` that many seconds.

    The nodes may reach an endpoint that this host cannot, so the stack's other API addresses are the fallback.
    """
    context = CertificateAuthority(ca.crt.encode(), ca.key.encode()).administrator()
    context.check_hostname = False  # The CA identifies the cluster, whose certificates may lack these addresses.
    queries = [asyncio.create_task(_query(host, port, context, within)) for host, port in _servers(topology)]
    try:
        for query in queries:
            cluster = await query
            if cluster and not cluster.problem:
                return cluster
        # The other addresses of a stack without a migration may still belong to unrelated machines.
        answers = [query.result() for query in (queries if topology.migration else queries[:1])]
        return next(filter(None, answers), None)
    finally:
        for query in queries:
            query.cancel()
        await asyncio.wait(queries)


def _servers(topology: Topology) -> list[tuple[str, int]]:
    endpoint = topology.endpoint
    control_planes = topology.migration.control_planes if topology.migration else topology.controlplanes
    servers = [
        (endpoint.host, endpoint.port),
        *((str(address), endpoint.port) for address in topology.api_server.load_balancers),
        *((str(node.address), KUBERNETES_API_PORT) for node in control_planes),
    ]
    return list(dict.fromkeys(servers))


async def _query(host: str, port: int, context: ssl.SSLContext, within: float) -> RunningCluster | None:
    # A connection alone is no answer, because a load balancer without members accepts it too.
    if await https.certificate(host, port, within=within) is None:
        return None
    url = address_map.url(host, port)
    try:
        async with Client(url, context) as client:
            listed = [node for node in await nodes.nodes(client) if node.system]
    except KubernetesError as error:
        return RunningCluster(url, problem=f"status {error.status}: {error.message}" if error.status else error.message)
    except LookupError, TypeError:
        return RunningCluster(url, problem="the response is not a list of Nodes")
    return RunningCluster(url, listed, problem="" if listed else "no kubelet has registered a Node")
