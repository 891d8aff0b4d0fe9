"""The private load balancer in front of the Kubernetes API."""

import pulumi
from pulumiverse_scaleway import loadbalancers

from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.scaleway.rules import balanced
from talos_stacks.topology.topology import API_PORT

from .network import Network
from .provider import settings_of

_IDLE = "1h"
"""How long a silent connection lives: the defaults of 5 and 15 minutes end `kubectl exec` and `logs -f`."""


def load_balancer(topology: Topology, network: Network, opts: pulumi.ResourceOptions) -> None:
    """Make it, if the stack asks for one. Its address is reserved, so certificates name it before it is there.

    TCP alone: the API servers end TLS themselves, and answer nobody who does not say who he is.
    """
    settings, place, name = settings_of(topology), network.place, _name(topology)
    if not settings.load_balancer:
        return
    (address,) = balanced(topology)
    balancer = loadbalancers.LoadBalancer(
        "api",
        name=name,
        type=settings.load_balancer,
        assign_flexible_ip=False,
        private_networks=[
            loadbalancers.LoadBalancerPrivateNetworkArgs(
                private_network_id=network.id, ipam_ids=network.reserve("api", address, opts).id
            )
        ],
        project_id=place.project,
        zone=place.zone,
        opts=opts,
    )
    loadbalancers.Frontend(
        "api",
        name=name,
        lb_id=balancer.id,
        backend_id=_control_planes(topology, balancer, opts).id,
        inbound_port=topology.endpoint.port or API_PORT,
        timeout_client=_IDLE,
        opts=opts,
    )


def _control_planes(
    topology: Topology, balancer: loadbalancers.LoadBalancer, opts: pulumi.ResourceOptions
) -> loadbalancers.Backend:
    return loadbalancers.Backend(
        "api",
        name=_name(topology),
        lb_id=balancer.id,
        forward_protocol="tcp",
        forward_port=API_PORT,
        server_ips=[str(node.address) for node in topology.controlplanes],
        health_check_tcp={},
        # By default a control plane that is down is noticed after two minutes.
        health_check_delay="5s",
        health_check_timeout="3s",
        health_check_max_retries=2,
        timeout_server=_IDLE,
        timeout_tunnel=_IDLE,
        opts=opts,
    )


def _name(topology: Topology) -> str:
    return f"{topology.name}-api"
