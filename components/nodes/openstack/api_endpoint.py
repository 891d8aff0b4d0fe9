"""The Kubernetes API endpoint: a port for the VIP or a load balancer, and an optional floating IP."""

from dataclasses import dataclass

import pulumi
from pulumi_openstack import loadbalancer, networking

from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.openstack.rules import load_balancer_addresses

from ...outputs.unknown import derived
from .network import Network
from .provider import settings_of

_IDLE_TIMEOUT_MS = 10 * 60 * 1000
"""The load balancer's idle timeout. The default of 50 seconds disconnects `kubectl exec` and `kubectl logs -f`."""


@dataclass(frozen=True)
class ApiEndpoint:
    """``pool`` is the ID of the load balancer pool for the control planes, or None without a load balancer."""

    pool: pulumi.Input[str] | None


def create_api_endpoint(topology: Topology, network: Network, opts: pulumi.ResourceOptions) -> ApiEndpoint:
    """Create the endpoint resources that the topology requires."""
    settings = settings_of(topology)
    port: pulumi.Input[str] | None = settings.vip_port
    pool: pulumi.Input[str] | None = settings.load_balancer_pool
    routed = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=network.router_interfaces))
    if topology.network.vip and not port:
        port = _vip_port(topology, network, routed).id
    if settings.load_balancer:
        # Neutron keeps a router interface while a port behind it has a forward.
        port, pool = _load_balancer(topology, network, routed if settings.gateway else opts)
    if settings.floating_address and port is not None:
        networking.FloatingIpAssociate(
            "api", region=settings.region, floating_ip=str(settings.floating_address), port_id=port, opts=routed
        )
    return ApiEndpoint(pool)


def _vip_port(topology: Topology, network: Network, opts: pulumi.ResourceOptions) -> networking.Port:
    """Create an unattached port that reserves the VIP. The control plane ports list it as an allowed address."""
    return networking.Port(
        "vip",
        name=f"{topology.name}-vip",
        region=settings_of(topology).region,
        network_id=network.id,
        fixed_ips=network.fixed_ips(topology.network.vips),
        no_security_groups=True,
        opts=opts,
    )


def _load_balancer(
    topology: Topology, network: Network, opts: pulumi.ResourceOptions
) -> tuple[pulumi.Output[str], pulumi.Output[str]]:
    """Balance and monitor plain TCP: the API servers terminate TLS and reject anonymous requests."""
    name, region, (address,) = f"{topology.name}-api", settings_of(topology).region, load_balancer_addresses(topology)
    balancer = loadbalancer.LoadBalancer(
        "api", name=name, region=region, vip_subnet_id=network.subnet, vip_address=str(address), opts=opts
    )
    listener = loadbalancer.Listener(
        "api",
        name=name,
        region=region,
        loadbalancer_id=balancer.id,
        protocol="TCP",
        protocol_port=derived(topology, topology.endpoint.port, topology.endpoint_given),
        timeout_client_data=_IDLE_TIMEOUT_MS,
        timeout_member_data=_IDLE_TIMEOUT_MS,
        opts=opts,
    )
    method = balancer.loadbalancer_provider.apply(_balancing_method)
    pool = loadbalancer.Pool(
        "api", name=name, region=region, listener_id=listener.id, protocol="TCP", lb_method=method, opts=opts
    )
    loadbalancer.Monitor(
        "api", name=name, region=region, pool_id=pool.id, type="TCP", delay=5, timeout=5, max_retries=3, opts=opts
    )
    return balancer.vip_port_id, pool.id


def _balancing_method(provider: str | None) -> str:
    """Return a method that the cloud's Octavia provider has. OVN can only hash, and the others lack its method."""
    return "SOURCE_IP_PORT" if provider == "ovn" else "ROUND_ROBIN"
