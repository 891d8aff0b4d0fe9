"""The addresses at which an operator reaches the cluster, if they are not the nodes' own."""

from dataclasses import replace
from typing import Annotated

from pydantic import AfterValidator

from talos_stacks.topology.endpoint import Endpoint
from talos_stacks.topology.model import ADDRESS, Model
from talos_stacks.topology.types import EndpointValue, TalosEndpointValue, distinct


def _host_ports(*endpoints: Endpoint | None) -> list[str]:
    """Clusters can share a load balancer, so its port is part of the address."""
    return [endpoint.host_port.lower() for endpoint in endpoints if endpoint]


class RemoteAccess(Model):
    """How the host that runs talos-stacks reaches the cluster. The nodes never use these addresses."""

    talos_endpoints: Annotated[
        tuple[TalosEndpointValue, ...],
        AfterValidator(distinct),
        replace(ADDRESS, values=lambda access, _: _host_ports(*access.talos_endpoints)),
    ] = ()
    """The Talos API of control plane nodes, each as a host with an optional port. They proxy the calls to all nodes,
    and are added to the certificates and the talosconfig."""
    kubernetes_url: Annotated[
        EndpointValue | None, replace(ADDRESS, values=lambda access, _: _host_ports(access.kubernetes_url))
    ] = None
    """The URL of the Kubernetes API, including the port. It is added to the certificate, and is the server of the
    kubeconfig. Without it, updates use port 6443 on the hosts of the Talos endpoints."""
