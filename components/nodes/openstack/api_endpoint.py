"""What leads to the Kubernetes API: the VIP's port, a load balancer, a floating address."""

from dataclasses import dataclass

import pulumi
from pulumi_openstack import loadbalancer, networking

from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.openstack.rules import balanced
from talos_stacks.topology.topology import API_PORT

from .network import Network
from .provider import settings_of

_IDLE = 10 * 60 * 1000
"""Milliseconds before a silent connection is cut: the default of 50 seconds ends `kubectl exec` and `logs -f`."""


@dataclass(frozen=True)
class Entrance:
    """``pool`` takes the control planes as members; None without a load balancer."""

    pool: pulumi.Input[str] | None


def entrance(topology: Topology, network: Network, opts: pulumi.ResourceOptions) -> Entrance:
    """Make what the stack asks for."""
    settings = settings_of(topology)
    port: pulumi.Input[str] | None = settings.vip_port
    pool: pulumi.Input[str] | None = settings.load_balancer_pool
    routed = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=network.routed))
    if topology.network.vip and not port:
        port = _vip(topology, network, routed).id
    if settings.load_balancer:
        port, pool = _load_balancer(topology, network, opts)
    if settings.floating_address and port is not None:
        networking.FloatingIpAssociate(
            "api", region=settings.region, floating_ip=str(settings.floating_address), port_id=port, opts=routed
        )
    return Entrance(pool)


def _vip(topology: Topology, network: Network, opts: pulumi.ResourceOptions) -> networking.Port:
    """Nothing is ever on this port: it keeps the address, which the ports of the control planes may use."""
    return networking.Port(
        "vip",
        name=f"{topology.name}-vip",
        region=settings_of(topology).region,
        network_id=network.id,
        fixed_ips=network.fixed(topology.network.vips),
        no_security_groups=True,
        opts=opts,
    )


def _load_balancer(
    topology: Topology, network: Network, opts: pulumi.ResourceOptions
) -> tuple[pulumi.Output[str], pulumi.Output[str]]:
    """TCP alone: the API servers end TLS themselves, and answer nobody who does not say who he is."""
    name, region, (address,) = f"{topology.name}-api", settings_of(topology).region, balanced(topology)
    balancer = loadbalancer.LoadBalancer(
        "api", name=name, region=region, vip_subnet_id=network.subnet, vip_address=str(address), opts=opts
    )
    listener = loadbalancer.Listener(
        "api",
        name=name,
        region=region,
        loadbalancer_id=balancer.id,
        protocol="TCP",
        protocol_port=topology.endpoint.port or API_PORT,
        timeout_client_data=_IDLE,
        timeout_member_data=_IDLE,
        opts=opts,
    )
    pool = loadbalancer.Pool(
        "api", name=name, region=region, listener_id=listener.id, protocol="TCP", lb_method="ROUND_ROBIN", opts=opts
    )
    loadbalancer.Monitor(
        "api", name=name, region=region, pool_id=pool.id, type="TCP", delay=5, timeout=5, max_retries=3, opts=opts
    )
    return balancer.vip_port_id, pool.id
