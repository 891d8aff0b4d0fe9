"""Keep a new cluster away from the addresses and other things of another one, as after a stack was copied.

Two clusters that announce one VIP take it from each other, so the API of the running cluster would fail at random.
"""

import asyncio
import ssl
from dataclasses import dataclass

import pulumi

from talos_stacks.clients.talos import address_map, https
from talos_stacks.clients.talos.tls import API_SERVER_NAME, demands_certificate
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import Finding, Path
from talos_stacks.lifecycle.node.task_inputs import talos_servers
from talos_stacks.machinery import KeyPair
from talos_stacks.machinery.importing import is_issued_by
from talos_stacks.migration.validation import find_conflicts
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology
lazy from talos_stacks.migration.running_cluster import find_running_cluster

from ..inputs.plan import validation_error
from ..inputs.project_folder import project_folder
from ..runtime.sdk import is_dry_run

_MANUAL = "docs/how-to/deploy.md#the-address-of-a-new-cluster"
_PREVIEW_SECONDS = 2.0
_UPDATE_SECONDS = 6.0  # A resolver tries its second nameserver after 5 s.


@dataclass(frozen=True)
class _Server:
    """An address of the stack's Kubernetes API, with the key and the value that set it."""

    path: Path
    value: str
    host: str
    port: int


def check_other_stacks(topology: Topology, deployed: DeployedState, *, is_rebuilding: bool = False) -> None:
    """Raise ``pulumi.RunError`` if a new cluster would use what belongs to another stack of the project.

    What the files cannot decide is a warning, until the first update has finished.
    """
    if deployed.kubeconfig or is_rebuilding:
        return
    conflicts = list(find_conflicts(topology, project_folder()))
    if not deployed.is_bootstrapped and any(finding.check for finding in conflicts):
        raise validation_error(conflicts)
    for finding in conflicts:
        pulumi.log.warn(str(finding))


async def require_free_endpoint(topology: Topology, ca: KeyPair | None, deployed: DeployedState) -> None:
    """Raise ``pulumi.RunError`` if another cluster answers at the VIP or the endpoint of one that is not bootstrapped.

    ``ca`` is the stack's Kubernetes CA, unless it has yet to be generated. A migration has its own check.
    """
    if deployed.is_bootstrapped or topology.kubeadm:
        return
    servers = [server for server in _servers(topology) if not topology.unknown.is_in(server.value)]
    within = _PREVIEW_SECONDS if is_dry_run() else _UPDATE_SECONDS
    certificates = await asyncio.gather(*(_api_certificate(server, within) for server in servers))
    answers = {server: crt for server, crt in zip(servers, certificates, strict=True) if crt}
    if not answers:
        return
    taken = [server for server, crt in answers.items() if ca is None or not is_issued_by(crt, ca.crt)]
    if deployed.is_from_pki and not deployed.memberships:  # No node has its config yet, so none of them answers.
        taken = list(answers)
    elif ca and (deployed.is_import(topology) or deployed.is_from_pki):
        if topology.unknown:  # Only the update can ask the nodes.
            return
        if deployed.is_import(topology) and await _has_configured_machine(topology):
            return  # The import of each node checks the secrets.
        if not taken and await _lists_only_other_nodes(topology, ca, within):  # The copy has the original's secrets.
            taken = list(answers)
    if taken:
        raise validation_error(map(_describe, taken))


def _servers(topology: Topology) -> list[_Server]:
    """Return the endpoint and the VIPs. With ``remoteAccess``, a VIP's address may be in use in the host's network."""
    endpoint, access = topology.endpoint, topology.remote_access
    if url := access.kubernetes_url:
        return [_Server(("remoteAccess", "kubernetesUrl"), url.url, url.host, url.port)]
    vips = [vip for vip in topology.network.vips if vip == endpoint.address or not access.talos_endpoints]
    servers = [_Server(("network", "vip"), str(vip), str(vip), KUBERNETES_API_PORT) for vip in vips]
    if endpoint.address in vips and endpoint.port == KUBERNETES_API_PORT:
        return servers
    if topology.endpoint_given or topology.api_server.load_balancers:
        return [*servers, _Server(("endpoint",), endpoint.url, endpoint.host, endpoint.port)]
    path = (*topology.place_of(topology.controlplanes[0]), "address")
    return [_Server(path, endpoint.host, endpoint.host, endpoint.port)]


async def _api_certificate(server: _Server, within: float) -> str | None:
    """Return the PEM certificate of the API server at an address, or None if none answers there.

    A load balancer without backends accepts a connection too, and may even have a certificate of its own.
    """
    der = await https.certificate(server.host, server.port, within=within)
    # DER has each DNS name as it is. A strict parser would fail on the default certificates of some appliances.
    if der is None or API_SERVER_NAME.encode() not in der:
        return None
    return ssl.DER_cert_to_PEM_cert(der)


async def _has_configured_machine(topology: Topology) -> bool:
    servers = (address_map.resolve(*address_map.split_host_port(server)) for server in talos_servers(topology))
    return any(await asyncio.gather(*(demands_certificate(host, port) for host, port in servers)))


async def _lists_only_other_nodes(topology: Topology, ca: KeyPair, within: float) -> bool:
    cluster = await find_running_cluster(topology, ca, within=within) if ca.key else None
    if cluster is None or cluster.problem:
        return False
    return not any(str(node.address) in listed.addresses for listed in cluster.listed for node in topology.nodes)


def _describe(server: _Server) -> Finding:
    hint = (
        "give this new cluster an address of its own; if that cluster is this stack's, log in to the backend that has"
        f" its state, or run `talos-stacks recover` ({_MANUAL})"
    )
    return Finding.at(server.path, server.value, "already answers as another Kubernetes cluster", hint)
