"""The nodes' network, the Kubernetes API endpoint in it, and the security groups."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import pulumi
from pulumi_openstack import loadbalancer, networking

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.ingress import IngressRule, security_group_rules
from talos_stacks.topology import MachineType, Node, Topology
from talos_stacks.topology.platforms.openstack.rules import load_balancer_addresses
from talos_stacks.topology.types import AnyAddress, AnyNetwork

from ...runtime.unknown import derived
from .deployed import DeployedResources
from .provider import settings_of

_IDLE_TIMEOUT_MS = 10 * 60 * 1000
"""The load balancer's idle timeout. The default of 50 seconds disconnects `kubectl exec` and `kubectl logs -f`."""
_OPEN_RULES = [IngressRule("", "tcp", (port, port), "0.0.0.0/0") for port in (TALOS_API_PORT, KUBERNETES_API_PORT)]
"""The rules for the APIs of a stack without a firewall."""


@dataclass(frozen=True)
class Network:
    """The network in which ports are created."""

    id: pulumi.Input[str]
    subnets: Mapping[int, pulumi.Input[str]]
    """The subnet IDs by IP version."""
    router_interfaces: Sequence[pulumi.Resource] = ()
    """The router interfaces that give new subnets external connectivity."""

    @property
    def subnet(self) -> pulumi.Input[str]:
        return self.subnets[4]

    def fixed_ips(self, addresses: Iterable[AnyAddress]) -> list[networking.PortFixedIpArgs]:
        return [
            networking.PortFixedIpArgs(subnet_id=self.subnets[address.version], ip_address=str(address))
            for address in addresses
        ]


def get_or_create_network(topology: Topology, opts: pulumi.ResourceOptions) -> Network:
    settings, region = settings_of(topology), settings_of(topology).region
    if settings.network:
        subnet_ids = {4: settings.network.subnet, 6: settings.network.ipv6_subnet}
        return Network(settings.network.id, {family: subnet for family, subnet in subnet_ids.items() if subnet})
    # Nova caches the name until a server reboots, and the provider cannot refresh a server whose cached name is stale.
    keep_name = pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(ignore_changes=["name"]))
    created = networking.Network("network", name=topology.name, region=region, opts=keep_name)
    router = networking.Router(
        "router", name=topology.name, region=region, external_network_id=settings.external_network, opts=opts
    )
    subnets: dict[int, pulumi.Input[str]] = {}
    routed = []
    for nodes in topology.network.nodes:
        family = "" if nodes.version == 4 else "-ipv6"
        subnet = _subnet(f"subnet{family}", topology, nodes, created.id, opts)
        subnets[nodes.version] = subnet.id
        routed.append(
            networking.RouterInterface(
                f"router{family}", region=region, router_id=router.id, subnet_id=subnet.id, opts=opts
            )
        )
    return Network(created.id, subnets, routed)


def _subnet(
    name: str, topology: Topology, cidr: AnyNetwork, network: pulumi.Input[str], opts: pulumi.ResourceOptions
) -> networking.Subnet:
    gateway = next(address for address in topology.network.gateways if address.version == cidr.version)
    start, end = (derived(topology, str(address), f"{cidr} {gateway}") for address in _allocation_pool(cidr, gateway))
    return networking.Subnet(
        name,
        name=topology.name,
        region=settings_of(topology).region,
        network_id=network,
        cidr=str(cidr),
        ip_version=6 if cidr.version == 6 else None,
        gateway_ip=str(gateway),
        dns_nameservers=[str(server) for server in topology.network.nameservers if server.version == cidr.version],
        # Servers read their addresses from the config drive, and a DHCP server would take addresses for itself.
        enable_dhcp=False,
        allocation_pools=[networking.SubnetAllocationPoolArgs(start=start, end=end)],
        opts=opts,
    )


def _allocation_pool(cidr: AnyNetwork, gateway: AnyAddress) -> tuple[AnyAddress, AnyAddress]:
    """Return the range for automatic allocation: the last quarter of the subnet that does not contain the gateway."""
    quarter = [part for part in cidr.subnets(prefixlen_diff=2) if gateway not in part][-1]
    return quarter.network_address, quarter.broadcast_address - 1


def create_api_endpoint(topology: Topology, network: Network, opts: pulumi.ResourceOptions) -> pulumi.Input[str] | None:
    """Create the endpoint resources that the topology requires. Return the load balancer's pool, if there is one."""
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
    return pool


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


@dataclass(frozen=True)
class SecurityGroup:
    """A security group and its rules. Ports depend on the rules, so that traffic is allowed until a port is deleted."""

    id: pulumi.Output[str]
    rules: Sequence[networking.SecGroupRule]


def create_security_groups(
    topology: Topology, cilium: CiliumSettings | None, deployed: DeployedResources, opts: pulumi.ResourceOptions
) -> Mapping[MachineType, SecurityGroup]:
    """Create a group for each machine type, unless the network has no port security. Egress is not restricted."""
    nodes = {node.machine_type: node for node in topology.nodes if topology.platform.has_security_groups}
    return {machine_type: _group(topology, node, cilium, deployed, opts) for machine_type, node in nodes.items()}


def _group(
    topology: Topology,
    node: Node,
    cilium: CiliumSettings | None,
    deployed: DeployedResources,
    opts: pulumi.ResourceOptions,
) -> SecurityGroup:
    """Create a group with its rules. Neutron rejects a second rule for the same traffic, whatever its name."""
    kind, region = node.machine_type, settings_of(topology).region
    group = networking.SecGroup(kind, name=f"{topology.name}-{kind}", region=region, opts=opts)
    deployed_names, rules = _deployed_names(kind, deployed), []
    desired = security_group_rules(topology, node, routes_pods=settings_of(topology).routes_pods, cilium=cilium)
    successors = _successors_of_open_rules(desired, deployed_names) if topology.platform.port_forward_mode else {}
    deployed_names = {**deployed_names, **successors}
    for rule in desired:
        name = topology.unknown.mask(f"{kind}-{rule.name}")
        delete_first = True if rule in successors else None
        aliases = [pulumi.Alias(name=old) for old in {deployed_names.get(rule, name)} - {name}]
        rules.append(
            networking.SecGroupRule(
                name,
                region=region,
                security_group_id=group.id,
                direction="ingress",
                ethertype="IPv6" if ":" in rule.subnet else "IPv4",
                protocol=rule.protocol,
                port_range_min=rule.ports[0],
                port_range_max=rule.ports[1],
                remote_ip_prefix=rule.subnet,
                opts=pulumi.ResourceOptions.merge(
                    opts, pulumi.ResourceOptions(aliases=aliases, delete_before_replace=delete_first)
                ),
            )
        )
    return SecurityGroup(group.id, rules)


def _successors_of_open_rules(
    desired: Sequence[IngressRule], deployed: Mapping[IngressRule, str]
) -> dict[IngressRule, str]:
    """Return the new rules that replace those which admit everyone to an API, each with the old resource name.

    Pulumi deletes a removed rule only at the end of the update, but no port is forwarded until then.
    """
    successors = {}
    for old in _OPEN_RULES:
        candidates = [rule for rule in desired if rule.ports == old.ports and rule not in deployed]
        if old in deployed and old not in desired and candidates:
            successors[candidates[0]] = deployed[old]
    return successors


def _deployed_names(kind: MachineType, deployed: DeployedResources) -> Mapping[IngressRule, str]:
    """Return the resource name of each of a group's rules in the state."""
    names = {}
    for name in deployed.of_kind("SecGroupRule"):
        if name.startswith(f"{kind}-"):
            inputs = deployed.value("SecGroupRule", name, "inputs")
            ports = inputs.get("portRangeMin"), inputs.get("portRangeMax")
            names[IngressRule(name, inputs.get("protocol"), ports, inputs.get("remoteIpPrefix"))] = name
    return names
