"""The private network, its public gateway with the permanent port forwards, and the API's load balancer."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network, IPv6Address

import pulumi
from pulumiverse_scaleway import ipam, loadbalancers
from pulumiverse_scaleway import network as vpc

from talos_stacks.clients.scaleway import ScalewayError, default_routes
from talos_stacks.core import tokens
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import Finding
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.platforms.scaleway.network_users import tags_for_stack
from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.scaleway import OPEN_PORT, open_kubernetes_port
from talos_stacks.topology import Topology, port_forwards
from talos_stacks.topology.platforms.scaleway.rules import load_balancer_addresses

from ...runtime.registry import FoundationNetwork
from ...runtime.unknown import derived, hide_substitutes
from .deployed import Deployed
from .provider import LOOKUP_TIMEOUT, SECRET_KEY, Locality, locality_of, settings_of

_IDLE_TIMEOUT = "1h"
"""The defaults of 5 and 15 minutes disconnect an idle `kubectl exec` or `kubectl logs -f`."""


@dataclass(frozen=True)
class Network:
    """The private network in which addresses are reserved."""

    id: pulumi.Input[str]
    locality: Locality
    gateway: pulumi.Input[str] | None = None
    route_dependencies: Sequence[pulumi.Resource] = ()
    """The resources that must exist for DHCP to give a machine its default route."""
    tags: Sequence[str] = ()
    """The tags of reserved addresses. A foundation detects by these tags that a cluster uses it."""

    def reserve(self, name: str, address: IPv4Address | IPv6Address, opts: pulumi.ResourceOptions) -> ipam.Ip:
        """Reserve an address in IPAM, so that it is known in advance and nothing else takes it."""
        return ipam.Ip(
            name,
            address=str(address),
            sources=[ipam.IpSourceArgs(private_network_id=self.id)],
            tags=self.tags,
            project_id=self.locality.project,
            region=self.locality.region,
            opts=opts,
        )


def get_or_create_network(
    topology: Topology, foundation_network: FoundationNetwork | None, opts: pulumi.ResourceOptions
) -> Network:
    """Return the foundation's network, or the one that the topology names, or create one with a gateway."""
    settings, locality, tags = settings_of(topology), locality_of(topology), tags_for_stack(pulumi.get_stack())
    gateway, gateway_address = settings.gateway, topology.network.gateway
    if foundation_network:
        return Network(foundation_network.network, locality, foundation_network.gateway, tags=tags)
    if settings.private_network:
        gateway_id = locality.zoned(gateway.id) if gateway.id else None
        network_id, gateway_id = hide_substitutes(topology, [locality.regional(settings.private_network), gateway_id])
        return Network(network_id, locality, gateway_id, tags=tags)
    (nodes,) = [subnet for subnet in topology.network.nodes if isinstance(subnet, IPv4Network)]
    assert gateway.ip and gateway_address  # noqa: S101 - validation requires both for a new network
    created = Network(
        create_private_network(topology.name, nodes, settings.vpc, locality, opts).id, locality, tags=tags
    )
    new_gateway = create_public_gateway(topology.name, gateway.ip, gateway.type, locality, opts)
    attachment = attach_gateway(new_gateway.id, created, created.reserve("gateway", gateway_address, opts), opts)
    return replace(created, gateway=attachment.gateway_id, route_dependencies=(attachment,))


def create_private_network(
    name: str, subnet: IPv4Network, vpc_id: str | None, locality: Locality, opts: pulumi.ResourceOptions
) -> vpc.PrivateNetwork:
    return vpc.PrivateNetwork(
        "network",
        name=name,
        vpc_id=locality.regional(vpc_id) if vpc_id else _vpc(name, locality, opts),
        ipv4_subnet=vpc.PrivateNetworkIpv4SubnetArgs(subnet=str(subnet)),
        project_id=locality.project,
        region=locality.region,
        opts=opts,
    )


def _vpc(name: str, locality: Locality, opts: pulumi.ResourceOptions) -> pulumi.Output[str]:
    return vpc.Vpc("vpc", name=name, project_id=locality.project, region=locality.region, opts=opts).id


def create_public_gateway(
    name: str, ip: str, kind: str, locality: Locality, opts: pulumi.ResourceOptions
) -> vpc.PublicGateway:
    return vpc.PublicGateway(
        "gateway",
        name=name,
        type=kind,
        ip_id=locality.zoned(ip),
        bastion_enabled=False,
        project_id=locality.project,
        zone=locality.zone,
        opts=opts,
    )


def attach_gateway(
    gateway: pulumi.Input[str], network: Network, reserved: ipam.Ip, opts: pulumi.ResourceOptions
) -> vpc.GatewayNetwork:
    """Attach a gateway to a network and push its default route over DHCP. Machines need the route to pull images."""
    return vpc.GatewayNetwork(
        "gateway",
        gateway_id=gateway,
        private_network_id=network.id,
        enable_masquerade=True,
        ipam_configs=[vpc.GatewayNetworkIpamConfigArgs(push_default_route=True, ipam_ip_id=reserved.id)],
        zone=network.locality.zone,
        opts=opts,
    )


def check_route(topology: Topology, network: Network, config: pulumi.Config) -> None:
    """Warn if no gateway pushes a default route. It is not an error, because another part of the VPC may push one."""
    location = "platform.foundation" if settings_of(topology).foundation else "platform.privateNetwork"
    gateway = pulumi.Output.from_input(network.gateway or network.locality.zone)
    zone = gateway.apply(lambda gateway_id: gateway_id.partition("/")[0])
    key = config.require_secret(SECRET_KEY)
    _: pulumi.Output[None] = pulumi.Output.all(location, network.id, zone, key).apply(_warn_if_no_route)


async def _warn_if_no_route(values: list[str]) -> None:
    location, network, zone, key = values
    network = network.rpartition("/")[2]
    try:
        async with platform_client(ScalewayLogin(key, LOOKUP_TIMEOUT)) as client:
            routes = await default_routes(client, zone, network)
    except ScalewayError as error:
        pulumi.log.warn(f"{location}: could not check the default route of the private network: {error}")
        return
    if not any(routes.values()):
        change = f"update {min(routes)}" if routes else f"create gateway-id=GATEWAY private-network-id={network}"
        pulumi.log.warn(
            f"{location}: no gateway in {zone} pushes a default route into the private network {network}, and without"
            " one new machines cannot pull images; unless the route comes from elsewhere, run"
            f" `scw vpc-gw gateway-network {change} push-default-route=true zone={zone}`"
        )


def create_port_forwards(
    topology: Topology, network: Network, addresses: Iterable[object], opts: pulumi.ResourceOptions
) -> None:
    """Create the PAT rules for these addresses if the stack file keeps the ports open permanently."""
    if topology.platform.port_forward_mode is not True:
        return
    assert network.gateway  # noqa: S101 - the cluster creates the gateway, or validation requires its ID
    targets = {str(address) for address in addresses}
    for forward in port_forwards.gateway_ports(topology):
        if str(forward.address) in targets:
            vpc.PublicGatewayPatRule(
                topology.unknown.mask(f"{forward.address}-{forward.port}"),
                gateway_id=network.gateway,
                private_ip=str(forward.address),
                private_port=forward.port,
                public_port=derived(topology, forward.public_port, forward.address),
                protocol="tcp",
                zone=locality_of(topology).zone,
                opts=opts,
            )


def open_port_outputs(topology: Topology, state: Sequence[Resource]) -> dict[str, int]:
    """Return the record that tells commands which port to leave open. With ``open: false``, no port changes."""
    settings, port = topology.platform, open_kubernetes_port(StateIndex(state))
    if settings.port_forward_mode == "during-up":
        port = port_forwards.endpoint_port(topology).public_port if settings.keeps_kubernetes_api_open else None
    return {OPEN_PORT: port} if port else {}


def check_open_port(topology: Topology, state: Sequence[Resource]) -> Iterator[Finding]:
    """Reject a change that would leave kubectl's port open unnoticed, or create its PAT rule a second time."""
    mode, port = topology.platform.port_forward_mode, open_kubernetes_port(StateIndex(state))
    is_abandoned = mode is False and not topology.platform.keeps_kubernetes_api_open
    if port and (mode is True or is_abandoned):
        message = f"cannot take over or close gateway port {port}, which platform.kubernetesApi.open has left open"
        hint = "first run `up` with during-up and without platform.kubernetesApi"
        yield Finding.at(("platform", "talosApi", "open"), mode, message, hint)


def unconfigured_nodes(topology: Topology, state: Sequence[Resource]) -> list[str]:
    configured = StateIndex(state).recorded(tokens.CONFIGURATION_APPLY)
    return [node.name for node in topology.nodes if node.name not in configured]


def create_load_balancer(
    topology: Topology, network: Network, deployed: Deployed, opts: pulumi.ResourceOptions
) -> None:
    """Create the load balancer, if the topology has one. Its address is reserved, so certificates can list it early.

    It balances and checks plain TCP: the API servers terminate TLS and reject anonymous requests.
    """
    settings, locality, name = settings_of(topology), network.locality, _name(topology)
    if not settings.load_balancer:
        return
    (address,) = load_balancer_addresses(topology)
    reserved = network.reserve("api", address, opts)
    # The provider finds no difference in another address, and would leave the load balancer on the old one.
    replacement = pulumi.ResourceOptions(replace_with=[reserved])
    if not deployed.has_frontend:  # It serves nothing yet, and its successor needs the address that it holds.
        replacement.delete_before_replace = True
    balancer = loadbalancers.LoadBalancer(
        "api",
        name=name,
        type=settings.load_balancer,
        assign_flexible_ip=False,
        private_networks=[
            loadbalancers.LoadBalancerPrivateNetworkArgs(private_network_id=network.id, ipam_ids=reserved.id)
        ],
        project_id=locality.project,
        zone=locality.zone,
        opts=pulumi.ResourceOptions.merge(opts, replacement),
    )
    checked = pulumi.Output.all(balancer.urn, balancer.ip_address).apply(
        lambda values: _check_private(balancer, deployed.has_frontend, *values)
    )
    loadbalancers.Frontend(
        "api",
        name=name,
        lb_id=balancer.id,
        backend_id=_backend(topology, balancer, opts).id,
        inbound_port=derived(topology, topology.endpoint.port, topology.endpoint_given),
        timeout_client=_IDLE_TIMEOUT,
        acls=_access_rules(topology),
        opts=pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[checked])),
    )


def _access_rules(topology: Topology) -> list[loadbalancers.FrontendAclArgs] | None:
    """Reject the clients that the firewall does not list. The nodes cannot, as they see only the load balancer."""
    if not (topology.platform.keeps_kubernetes_api_open and topology.firewall):
        return None
    clients = (*topology.network.nodes, *topology.network.pod_subnets, *topology.firewall.kubernetes_api)
    # Scaleway reports a single address without its prefix length.
    subnets = [str(client).removesuffix("/32") for client in clients if client.version == 4]
    rule = loadbalancers.FrontendAclArgs(
        name="firewall",
        action=loadbalancers.FrontendAclActionArgs(type="deny"),
        match=loadbalancers.FrontendAclMatchArgs(ip_subnets=list(dict.fromkeys(subnets)), invert=True),
    )
    return [rule]


def _check_private(
    balancer: pulumi.Resource, has_frontend: bool, urn: str, public_address: str | None
) -> pulumi.Resource:
    """Return the load balancer, or raise ``pulumi.RunError`` if a new frontend would be on the Internet.

    Scaleway assigns a public address by default, and terraform-provider-scaleway 2.80.0 does not pass on the refusal.
    """
    if public_address:
        problem = f"platform.loadBalancer: the load balancer has the public address {public_address}"
        if not has_frontend:
            raise pulumi.RunError(
                f"{problem}, so the Kubernetes API was not put behind it; install the version of pulumiverse-scaleway"
                f" that talos-stacks pins, then run `talos-stacks up --replace {shlex.quote(urn)}`, which creates"
                " another load balancer"
            )
        pulumi.log.warn(f"{problem}, so the Kubernetes API is open to the Internet")
    return balancer


def _backend(
    topology: Topology, balancer: loadbalancers.LoadBalancer, opts: pulumi.ResourceOptions
) -> loadbalancers.Backend:
    return loadbalancers.Backend(
        "api",
        name=_name(topology),
        lb_id=balancer.id,
        forward_protocol="tcp",
        forward_port=KUBERNETES_API_PORT,
        server_ips=[str(node.address) for node in topology.controlplanes],
        health_check_tcp={},
        # With the defaults, detecting a failed control plane takes two minutes.
        health_check_delay="5s",
        health_check_timeout="3s",
        health_check_max_retries=2,
        timeout_server=_IDLE_TIMEOUT,
        timeout_tunnel=_IDLE_TIMEOUT,
        opts=opts,
    )


def _name(topology: Topology) -> str:
    return f"{topology.name}-api"
